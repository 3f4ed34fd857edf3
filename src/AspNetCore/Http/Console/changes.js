/* Changes of the chosen keys, as they happen. */

const maxChanges = 100

/* Milliseconds without an event after which the watch connects again. The node sends one every ten seconds. */
const watchPatience = 25_000

let watching = new AbortController()

// The latest changes, the oldest first, and a sentence about the connection.
let changes = []
let watchState = ''
let changesTimer = 0

/* Watches until the next call. A new connection continues behind the last event of the one before. */
async function watch() {
  watching.abort()
  watching = new AbortController()
  const { signal } = watching
  $('changes').hidden = !filter.watch.checked
  changes = []
  watchState = 'Connecting'
  showChanges()
  const path = `${tenantPath()}/watch?${new URLSearchParams({ prefix: dataPrefix })}`
  for (let lastId = null; filter.watch.checked && !signal.aborted;) {
    await whenVisible()
    let state = 'Connecting again'
    try {
      for await (const { event, id, data } of events(path, { silence: watchPatience, signal, lastId })) {
        if (signal.aborted)
          return
        // Keys can have changed between their last read and the beginning of the watch.
        if (!lastId)
          refresh(true)
        lastId = id ?? lastId
        addChanges(event === 'message' ? JSON.parse(data).changes : [{ type: event }])
      }
    } catch (error) {
      if (error === released)
        continue
      if (error.status)
        state = error.message
    }
    if (signal.aborted)
      return
    watchState = state
    showChanges()
    await pause(1000)
  }
}

/* Texts for the events that name no key. */
const eventTexts = {
  cleared: 'all keys', dropped: 'the tenant', compacted: 'Changes are missing here: the node no longer has them.',
}

function addChanges(added) {
  watchState = ''
  const time = timeOf(Date.now() + clockAhead).slice(11)
  for (const change of added.slice(-maxChanges)) {
    const value = isCollection(change) ? ` (${change.kind})` : change.value === undefined ? '' : ` = ${change.value.slice(0, 500)}`
    changes.push([time, change.type === 'compacted' ? 'gap' : change.type, eventTexts[change.type] ?? nameOf(change) + value])
  }
  changes = changes.slice(-maxChanges)
  if (added.length)
    refresh(added.some(change => change.type in eventTexts || nameOf(change) === current?.name))
  // Thousands of events a second must not mean as many layouts.
  changesTimer ||= setTimeout(() => {
    changesTimer = 0
    showChanges()
  }, 100)
}

function showChanges() {
  const state = watchState || (changes.length ? '' : 'Changes appear here as they happen.')
  show($('changes'), make('p', { className: 'soft' }, state), ...changes.map(([time, type, text]) => make('div', {},
    make('span', { className: 'soft', title: 'Time of arrival at this page (UTC)' }, time), make('span', { className: 'type' }, type),
    make('span', {}, text))).reverse())
}
