/* Work queues of the chosen tenant, their pauses, and the dead letters of one of them. */

const [maxQueues, lettersPerPage] = [200, 10]

const queueColumns = ['Queue', '#Dead letters', '#Ready', '#Oldest has waited', '#Delayed or in work']
const queueFilter = $('queue-filter').elements

// The tenant whose queues are shown; empty for all tenants.
let queueTenant = ''
let queues = []
let queueReading = new AbortController()
// The queue whose dead letters are shown, with the `next` of each page before the shown one; null for none.
let letters = null

const queuePath = name => `${tenantPath(queueTenant)}/queues/${encodeURIComponent(name)}`

const action = (text, className, onclick) => make('button', { type: 'button', className, onclick }, text)

function sayOfQueues(text, isBad = false) {
  $('queue-message').textContent = text
  $('queue-message').className = isBad ? 'bad' : 'soft'
}

function openQueues({ tenant = '', queue }) {
  queueReading.abort()
  if (tenant !== queueTenant) {
    queues = []
    showQueues(tenant && 'Searching')
  }
  queueFilter.tenant.value = queueTenant = tenant
  queueFilter.tenant.readOnly = !isAdministrator()
  letters = null
  $('letters').hidden = true
  $('all-queues').hidden = tenant !== ''
  $('pause-queue').hidden = !tenant || !canWrite()
  $('its-keys').hidden = !tenant
  $('its-keys').href = addressOf('data', { tenant })
  sayOfQueues('')
  if (tenant)
    followQueues()
  if (tenant && queue)
    openLetters(queue)
}

/* Reads the queues again and again, until the next call. */
async function followQueues() {
  queueReading.abort()
  queueReading = new AbortController()
  const { signal } = queueReading
  while (!signal.aborted) {
    await whenVisible()
    const start = performance.now()
    try {
      await readQueues(signal)
    } catch (error) {
      if (!signal.aborted)
        showQueues(error.message)
    }
    // The node looks through all keys for queues. A tenant with many keys is read less often.
    await pause(Math.max(2000, Math.min(20 * (performance.now() - start), 300_000)))
  }
}

/* The first page has most queues, and the others can take long. So each page is shown, unless it lacks queues that are shown already. */
async function readQueues(signal) {
  const found = []
  for (let after = ''; after !== null;) {
    const page = await (await send(`${tenantPath(queueTenant)}/queues?limit=${maxQueues + 1 - found.length}${after}`, { signal })).json()
    found.push(...page.queues)
    after = page.next && found.length <= maxQueues ? `&after=${page.next}` : null
    if (after === null || found.length >= queues.length) {
      queues = [...found]
      showQueues(found.length > maxQueues ? `the first ${maxQueues}` : found.length ? '' : after ? 'Searching' : 'This tenant has no messages.')
    }
  }
}

const lettersLink = (tenant, { name, dead }) => linkTo('queues', { tenant, queue: name }, plural(dead, 'dead letter'), 'danger')

const describeQueue = (tenant, queue) => [
  queue.isPaused ? make('span', {}, quote(queue.name), ' ', make('strong', {}, 'paused')) : quote(queue.name),
  queue.dead ? lettersLink(tenant, queue) : '0',
  number.format(queue.ready), queue.ready ? period(queue.oldestWaitMs) : '', number.format(queue.notDue)]

function showQueues(note) {
  $('queues-more').textContent = note
  $('queue-list').hidden = queues.length === 0
  fill($('queue-list').querySelector('table'), [...queueColumns, ...(canWrite() ? ['Workers'] : [])],
    queues.slice(0, maxQueues).map(queue => [...describeQueue(queueTenant, queue), ...(canWrite() ? [pauseButton(queue)] : [])]))
}

/* `show` keeps an element that equals its replacement, with its handler. So the label names the queue. */
function pauseButton({ name, isPaused }) {
  const text = isPaused ? 'Resume' : 'Pause'
  const button = action(text, '', () => setPaused(name, !isPaused))
  button.setAttribute('aria-label', `${text} ${name}`)
  return button
}

async function setPaused(name, isPaused) {
  if (isPaused && !confirm(`Pause ${name}? Its workers take no messages until it is resumed.`))
    return
  const tenant = queueTenant
  let said = [`${isPaused ? 'Paused' : 'Resumed'} ${name}.`]
  try {
    await send(`${queuePath(name)}/${isPaused ? 'pause' : 'resume'}`, { method: 'POST' })
  } catch (error) {
    said = [error.message, true]
  }
  if (tenant !== queueTenant || view !== 'queues')
    return
  followQueues()
  sayOfQueues(...said)
}

async function retryEverywhere(name) {
  if (!confirm(`Retry the dead letters of ${name} in all tenants?`))
    return
  let retried = 0
  const problems = []
  sayOfQueues('Retrying')
  try {
    for (let after = ''; after !== undefined;) {
      const path = `v1/dead-letters/retry?queue=${encodeURIComponent(name)}&after=${after}`
      const page = await (await send(path, { method: 'POST', time: 2 * requestTime })).json()
      retried += page.retried
      problems.push(...page.failures.map(({ tenant, error }) => `Tenant ${tenant}: ${error}`))
      after = page.next
    }
  } catch (error) {
    problems.unshift(error.message)
  }
  const others = problems.length > 1 ? [`${plural(problems.length - 1, 'other tenant')} failed too.`] : []
  sayOfQueues([`Put ${plural(retried, 'dead letter')} back.`, ...problems.slice(0, 1), ...others].join(' '), problems.length > 0)
}

/* Shows a page of dead letters. It stays until the user acts, so that no other message moves under the pointer. */
async function openLetters(name, afters = [], said = ['']) {
  const opened = letters = { name, afters }
  const query = `dead=true&limit=${lettersPerPage}${afters.length ? `&after=${afters.at(-1)}` : ''}`
  try {
    const page = await (await send(`${queuePath(name)}?${query}`)).json()
    if (letters !== opened)
      return
    if (page.messages.length === 0 && afters.length && !page.next)
      return openLetters(name, afters.slice(0, -1), said)
    showLetters(opened, page)
    sayOfQueues(...said)
  } catch (error) {
    if (letters === opened)
      sayOfQueues(error.message, true)
  }
}

function showLetters({ name, afters }, { messages, next }) {
  $('letters').hidden = false
  show($('letters-title'), 'Dead letters of ', quote(name))
  $('letters-page').textContent = `Page ${number.format(afters.length + 1)}`
  $('letters-previous').disabled = afters.length === 0
  $('letters-previous').onclick = () => openLetters(name, afters.slice(0, -1))
  $('letters-next').disabled = !next
  $('letters-next').onclick = () => openLetters(name, [...afters, next])
  $('retry-all').hidden = !canWrite() || messages.length === 0
  $('retry-all').onclick = () => confirm(`Retry all dead letters of ${name}?`) && changeLetters(name, 'retry')
  const rows = messages.map(message => make('tr', {},
    make('td', {}, make('code', {}, message.id), make('div', { className: 'soft' }, 'enqueued ', stamp(message.enqueuedAt)),
      make('div', { className: 'soft' }, 'dead since ', stamp(message.dueAt),
        message.attempts ? ` after ${plural(message.attempts, 'attempt')}` : '')),
    make('td', {}, make('bdi', {}, message.error ?? '')),
    make('td', { className: 'mono' }, make('bdi', { className: message.value === undefined ? 'soft' : '' }, shownValue(message))),
    make('td', {}, make('span', { className: 'row' },
      action(`Download ${size(message.bytes)}`, 'link soft', () => download(name, message.id)),
      ...(canWrite() ? [action('Retry', '', () => changeLetters(name, 'retry', message.id)),
        action('Discard', 'danger', () => confirm(`Delete ${message.id}?`) && changeLetters(name, 'discard', message.id))] : [])))))
  // Equal buttons of other messages must not stay, so `show` does not fit.
  $('letters').querySelector('tbody').replaceChildren(
    ...(rows.length ? rows : [make('tr', {}, make('td', { className: 'soft', colSpan: 4 }, 'No dead letters.'))]))
}

function shownValue({ value, valueBase64, isCut }) {
  const whole = value ?? `base64:${valueBase64}`
  return isCut || whole.length > shownCharacters / 2 ? `${whole.slice(0, shownCharacters / 2)} …` : whole
}

async function changeLetters(name, change, id) {
  const opened = letters
  let said
  try {
    // The node works on a long list for 20 s before it asks for a repetition.
    const answer = await send(`${queuePath(name)}/${change}${id ? `?id=${encodeURIComponent(id)}` : ''}`, { method: 'POST', time: 2 * requestTime })
    said = [change === 'retry' ? `Put ${plural((await answer.json()).retried, 'dead letter')} back into the queue.` : 'Discarded.']
  } catch (error) {
    said = [error.message, true]
  }
  if (letters !== opened || view !== 'queues')
    return
  followQueues()
  await openLetters(name, opened.afters, said)
}

async function download(name, id) {
  try {
    const value = await (await send(`${queuePath(name)}/value?dead=true&id=${encodeURIComponent(id)}`)).blob()
    const href = URL.createObjectURL(value)
    make('a', { href, download: id }).click()
    setTimeout(() => URL.revokeObjectURL(href), requestTime)
  } catch (error) {
    sayOfQueues(error.message, true)
  }
}

$('pause-queue').onsubmit = event => {
  event.preventDefault()
  setPaused(event.target.elements.queue.value.trim(), true)
}
$('queue-filter').onsubmit = event => event.preventDefault()
queueFilter.tenant.onchange = () => navigate('queues', { tenant: queueFilter.tenant.value.trim() })
