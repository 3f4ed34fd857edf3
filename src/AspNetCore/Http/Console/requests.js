/* Requests to the node, with the user's token if it requires one. The token is kept in memory only. */

let token = ''

const pause = time => new Promise(resolve => setTimeout(resolve, time))

/* Milliseconds after which a request without an answer fails. */
const requestTime = 15_000

/*
 * A browser opens six connections to a node for all its tabs, and each stream of events holds one. So a hidden tab keeps no stream.
 * Visible windows take turns: when a request has waited for a second, they count their requests. With more than six, they end their
 * streams and begin them again, behind the waiting request.
 */
const maxConnections = 6
const otherTabs = new BroadcastChannel('connections')
const tabName = Math.random()
const requestsOfOthers = new Map()
const streams = new Set()
let unanswered = 0

// Reason of the end of a stream that has given its connection to another request.
const released = new Error('the stream has released its connection')

function releaseStreams() {
  for (const stream of streams)
    stream.abort(released)
}

function countRequests(isAsking) {
  requestsOfOthers.clear()
  otherTabs.postMessage({ tab: tabName, count: unanswered + streams.size, isAsking })
}

otherTabs.onmessage = ({ data }) => {
  if (data.isAsking)
    countRequests(false)
  requestsOfOthers.set(data.tab, data.count)
  if ([...requestsOfOthers.values()].reduce((sum, count) => sum + count, unanswered + streams.size) > maxConnections)
    releaseStreams()
}

document.addEventListener('visibilitychange', () => document.hidden && releaseStreams())

async function whenVisible() {
  while (document.hidden)
    await new Promise(resolve => document.addEventListener('visibilitychange', resolve, { once: true }))
}

async function pauseWhileHidden(time) {
  const ending = new AbortController()
  await Promise.race([pause(time), new Promise(resolve => document.addEventListener('visibilitychange', resolve, { signal: ending.signal }))])
  ending.abort()
}

/* Returns a path with its key or queue in the query, where no proxy changes it; null if the name is safe in a path. */
function moveNameToQuery(path) {
  const [, collection, name, action, query] = /^(v1\/tenants\/[^/]+\/(?:keys|elements|queues))\/([^/?]*)([^?]*)\??(.*)$/.exec(path) ?? []
  return !collection || /^([\w-]|%3A)+$/.test(name) ? null : `${collection}-by-name${action}?name=${name}${query && `&${query}`}`
}

const asksForToken = answer => /^Bearer realm="RaftKv"(?!.*insufficient_scope)/.test(answer.headers.get('WWW-Authenticate'))

/* Behind a load balancer, a node before 0.5 can get the request. It knows neither the token's header nor a name in the query. */
async function fetchFromAnyVersion(path, options) {
  const moved = moveNameToQuery(path)
  // The address of the page can contain the password for a proxy, which fetch refuses.
  const address = new URL(moved ?? path, location.origin + location.pathname)
  for (let attempts = 5; attempts > 0; attempts--) {
    let answer = await fetch(address, options)
    if (token && answer.status === 401 && asksForToken(answer))
      answer = await fetch(address, { ...options, headers: { ...options.headers, Authorization: `Bearer ${token}` } })
    const isUnknownPath = answer.status === 404 || /insufficient_scope/.test(answer.headers.get('WWW-Authenticate'))
    if (!moved || !isUnknownPath || answer.headers.has('RaftKv-By-Name'))
      return answer
  }
  return new Response('A node of an earlier version has answered, and nothing was changed. Try again, or load the page again.', { status: 503 })
}

async function send(path, options = {}) {
  // The first header keeps the page's own requests out of the load that it shows. The second leaves Authorization to the login of a proxy.
  const headers = { 'RaftKv-Console': '1', 'RaftKv-Authorization': `Bearer ${token}`, ...options.headers }
  const late = new AbortController()
  const timer = setTimeout(() => late.abort(), options.time ?? requestTime)
  const counting = setInterval(() => countRequests(true), 1000)
  let answer
  unanswered++
  try {
    const signal = AbortSignal.any([late.signal, options.signal ?? late.signal])
    answer = await fetchFromAnyVersion(path, { ...options, headers, signal, cache: 'no-store', redirect: 'manual' })
  } catch (error) {
    throw options.signal?.aborted ? error
      : new Error(`The node does not answer.${options.method ? ' It may or may not have made the change.' : ''}`)
  } finally {
    unanswered--
    clearTimeout(timer)
    clearInterval(counting)
  }
  // Nodes never redirect, and the login page of an application must not count as success.
  if (answer.type === 'opaqueredirect')
    throw Object.assign(new Error('The request was redirected, probably to a login. Load the page again.'), { status: 403 })
  // The header has whole seconds, and can be a second old. Administrators get the exact time with each event.
  const ahead = new Date(answer.headers.get('Date') ?? NaN) - Date.now() + 1000
  if (Math.abs(ahead - clockAhead) > 2000)
    clockAhead = ahead
  if (answer.ok)
    return answer
  const isOfProxy = answer.headers.get('Content-Type')?.startsWith('text/html')
  const refusal = new Error(isOfProxy ? `A proxy answered with status ${answer.status} ${answer.statusText}`
    : (await answer.text()).trim() || `the node answered with status ${answer.status}`)
  refusal.status = asksForToken(answer) ? 401 : answer.status
  throw refusal
}

/* True if the reason of a failed request can pass, such as an election or a used quota. */
const canPass = error => !(error.status < 500) || error.status === 429

/* Reads JSON from a route that nodes before 0.5 refuse. A load balancer can choose another node for the next attempt. */
async function readNewRoute(path, signal) {
  for (let attempts = 3; ; attempts--) {
    try {
      return await (await send(path, { signal })).json()
    } catch (error) {
      if (attempts === 1 || ![403, 404].includes(error.status))
        throw error
    }
  }
}

/*
 * Reads server-sent events. An EventSource cannot send a token. Throws `released` if the connection was needed for another request, and
 * another error after `silence` milliseconds without an event.
 */
async function* events(path, { silence, signal, lastId }) {
  const ending = new AbortController()
  const giveUp = () => setTimeout(() => ending.abort(new Error('The node does not answer.')), silence)
  let timer = giveUp()
  try {
    const headers = { Accept: 'text/event-stream', ...(lastId && { 'Last-Event-ID': lastId }) }
    const answer = await send(path, { headers, signal: AbortSignal.any([ending.signal, signal ?? ending.signal]) })
    streams.add(ending)
    for await (const event of eventsOf(answer)) {
      clearTimeout(timer)
      timer = giveUp()
      yield event
      // A hidden tab gets one event for each connection.
      if (document.hidden)
        throw released
    }
  } catch (error) {
    throw ending.signal.reason ?? error
  } finally {
    clearTimeout(timer)
    streams.delete(ending)
    ending.abort()
  }
}

async function* eventsOf(answer) {
  const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader()
  for (let text = ''; ;) {
    const { value, done } = await reader.read()
    if (done)
      return
    const parts = (text + value).split('\n\n')
    text = parts.pop()
    for (const part of parts) {
      const fields = { event: 'message', data: '' }
      for (const line of part.split('\n')) {
        const colon = line.indexOf(': ')
        if (colon > 0)
          fields[line.slice(0, colon)] = line.slice(colon + 2)
      }
      if (fields.data)
        yield fields
    }
  }
}

function askForToken(reason) {
  const dialog = $('ask')
  $('refused').textContent = reason
  $('refused').hidden = !reason
  return new Promise(resolve => {
    dialog.onclose = () => {
      token = dialog.querySelector('input').value.trim()
      dialog.querySelector('input').value = ''
      resolve()
    }
    dialog.oncancel = event => event.preventDefault()
    dialog.showModal()
  })
}
