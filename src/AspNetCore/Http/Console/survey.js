/* The queues of all tenants, for administrators. The node searches for them as long as a page asks. */

// The latest answer of the node; null before the first one.
let survey = null

async function followSurvey() {
  for (; ; await pause(survey?.isSearching === false ? 2000 : 500)) {
    if (document.hidden || !isAdministrator())
      continue
    try {
      survey = await (await send('v1/live/queues')).json()
    } catch (error) {
      survey = { queues: [], ...survey, isSearching: false, problem: error.message }
    }
    if (isAdministrator())
      showSurvey()
  }
}

/* The numbers are complete only if all tenants were read. */
function describeSurvey({ dead, tenants, searchedTenants, startedAt, problem }) {
  const part = searchedTenants < tenants ? `${number.format(searchedTenants)} of ` : ''
  const age = timeUntil(startedAt) < -10_000 ? `, as of ${distance(startedAt)} ago` : ''
  return [
    tenants ? `Searched ${part}${plural(tenants, 'tenant')} and found ${plural(dead, 'dead letter')}${age}.` : problem ? '' : 'Searching',
    problem ? make('span', { className: 'danger' }, ` The search is incomplete: ${problem}`) : '']
}

function showSurvey() {
  const { dead, queues, queueCount } = survey
  show($('dead-count'), ...(dead ? [make('span', { title: plural(dead, 'dead letter') }, dead > 999 ? '999+' : String(dead))] : []))
  show($('dead').querySelector('p'), ...describeSurvey(survey))
  fill($('dead').querySelector('table'), ['Tenant', 'Queue', '#Dead letters'], queues.filter(q => q.queue.dead).slice(0, overviewRows).map(
    ({ tenant, queue }) => [tenant, quote(queue.name), lettersLink(tenant, queue)]))
  show($('all-queues').querySelector('p'), ...describeSurvey(survey),
    queueCount > queues.length ? ` The list has the first ${queues.length} of ${plural(queueCount, 'queue')}.` : '')
  fill($('all-queues').querySelector('table'), ['Tenant', ...queueColumns],
    queues.map(({ tenant, queue }) => [linkTo('queues', { tenant }, tenant), ...describeQueue(tenant, queue)]), 25)
  const names = [...new Set(queues.filter(q => q.queue.dead).map(q => q.queue.name))].slice(0, overviewRows).sort()
  show($('retry-everywhere'), ...names.map(name => action(`Retry ${name} in all tenants`, '', () => retryEverywhere(name))))
}
