/* The indexes and subscriptions of the chosen tenant, and the lookup of records by an index. */

const matchesPerPage = 50

// Null until they are read.
let indexes = null
let indexError = ''
let subscriptions = []
let indexReading = new AbortController()
// Name of the chosen `index`, and the JSON array that its first properties are `equal` to; null while the table lists keys.
let lookup = null

const chosenIndex = () => indexes?.find(({ prefix, name }) => prefix === dataPrefix && name === lookup?.index)

/* Reads the indexes again and again, until the next call. The reads count in the tenant's quota, so they are rare unless a build runs. */
async function followIndexes() {
  indexReading.abort()
  indexReading = new AbortController()
  const { signal } = indexReading
  followSubscriptions(signal)
  while (!signal.aborted) {
    await whenVisible()
    const [latest, problem] = await readNewRoute(`${tenantPath()}/indexes`, signal)
      .then(found => [found, ''], error => [indexes, error.message])
    if (signal.aborted)
      return
    const before = chosenIndex()
    indexes = latest
    indexError = problem
    showIndexes()
    if (!before)
      showLookup()
    if (!listed && chosenIndex()?.isReady && !before?.isReady)
      list()
    await pause(problem ? 10_000 : indexes.some(index => !index.isReady) ? 3000 : 30_000)
  }
}

/* After a failed read the list is empty, because old numbers would mislead. A node of version 0.5 lacks the route. */
async function followSubscriptions(signal) {
  while (!signal.aborted) {
    await whenVisible()
    const latest = await readNewRoute(`${tenantPath()}/subscriptions`, signal).catch(() => [])
    if (signal.aborted)
      return
    subscriptions = latest
    showSubscriptions()
    await pause(subscriptions.length ? 10_000 : 30_000)
  }
}

function showSubscriptions() {
  $('subscriptions').hidden = !subscriptions.length
  show($('subscriptions').querySelector('ul'), ...subscriptions.map(({ prefix, name, backlog, lagMs, isResending, refused, refusedKeys }) => {
    const link = linkTo('data', { tenant: dataTenant, prefix }, quote(name))
    const state = backlog ? `${plural(backlog, 'change')} waiting, ${period(lagMs)} behind` : isResending ? 'no change waiting' : 'up to date'
    link.append(make('span', {}, isResending ? 'resending' : ''),
      make('small', { className: lagMs > 60_000 ? 'danger' : '' }, `${prefix} ${state}`))
    if (refused) {
      const examples = refusedKeys.slice(0, 3).map(key => quote(key)).join(', ')
      link.append(make('small', { className: 'danger' }, `${plural(refused, 'record')} refused, such as ${examples}`))
    }
    return make('li', {}, link)
  }))
  showIndexWarning()
}

function describeState({ isReady, indexedRecords, duplicates }) {
  return isReady ? '' : make('small', { className: 'danger' },
    duplicates.length ? 'not ready: has duplicates' : `not ready: ${plural(indexedRecords, 'record')} done`)
}

function showIndexes() {
  $('indexes').hidden = !indexes?.length && !indexError
  show($('indexes').querySelector('ul'), ...(indexes ?? []).map(index => {
    const link = linkTo('data', { tenant: dataTenant, prefix: index.prefix, index: index.name }, quote(index.name))
    link.ariaCurrent = index === chosenIndex() ? 'true' : null
    link.append(make('span', {}, index.unique ? 'unique' : ''), make('small', {}, `${index.prefix} by ${index.properties.join(', ')}`),
      describeState(index))
    return make('li', {}, link)
  }), indexError && make('li', { className: 'soft' }, indexError))
  const linkToRecord = key => linkTo('data', { tenant: dataTenant, prefix: dataPrefix, ...lookup, key }, quote(key))
  fill($('duplicates'), ['Duplicate value', 'Record', 'Other record'],
    (chosenIndex()?.duplicates ?? []).map(({ value, key, otherKey }) => [quote(value), linkToRecord(key), linkToRecord(otherKey)]))
  showIndexWarning()
}

/* Shows a field for each property, with the values of the address. */
function showLookup() {
  const index = chosenIndex()
  $('lookup').hidden = !index
  if (!index)
    return
  const values = (tokensOf(lookup.equal) ?? []).filter(typeOfToken).map(token => /^["n]/.test(token) ? JSON.parse(token) : token)
  show($('lookup-fields'), ...index.properties.map(name =>
    make('label', {}, quote(name), ' = ', make('input', { size: 24, autocomplete: 'off', spellcheck: false, dir: 'auto' }))))
  $('lookup-fields').querySelectorAll('input').forEach((field, i) => field.value = values[i] ?? '')
}

function showIndexWarning() {
  $('index-warning').hidden = !canWrite() || (editor.value.hidden && !isEdited()) || !isIndexed(editor.key.value)
}

const isIndexed = key => [...indexes ?? [], ...subscriptions].some(({ prefix }) => key.startsWith(prefix))

async function readMatches(continuation, limit, signal) {
  const query = new URLSearchParams({ prefix: dataPrefix, ...lookup, ...listOrder(), limit, ...(continuation && { continuation }) })
  const page = await readNewRoute(`${tenantPath()}/lookup?${query}`, signal)
  return { keys: page.keys, next: page.continuation ?? null }
}

$('editor').oninput = showIndexWarning
$('lookup').onsubmit = event => {
  event.preventDefault()
  const typed = [...$('lookup-fields').querySelectorAll('input')].map(field => field.value || null)
  const values = typed.slice(0, typed.findLastIndex(Boolean) + 1)
  const equal = values.length ? JSON.stringify(values) : ''
  equal === lookup.equal ? list() : navigate('data', { tenant: dataTenant, prefix: dataPrefix, ...lookup, equal, ...listOrder() })
}
