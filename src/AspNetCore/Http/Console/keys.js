/* Keys of the chosen tenant. */

const filter = $('filter').elements
const editor = $('editor').elements
// The tenant whose keys are shown. Its field can have a name that the user is still typing.
let dataTenant = null
let isDataOpen = false
let current = null
// The key that the user has asked for last; null for a new key.
let chosen = null
let listing = new AbortController()
// Keys in the list; null until they are read.
let listed = null
let hasMore = false
// True if the last read of the list has failed for a reason that can pass, such as an election.
let shouldRetry = false

const changedText = 'Another client has changed this key. Select it again to see its value.'

/* A browser or proxy could resolve an invalid name to another route. The node refuses ~ in its place, and explains the rule for names. */
const tenantPath = (tenant = dataTenant) => `v1/tenants/${/^(?!\.\.?$)[\w.-]+$/.test(tenant) ? tenant : '~'}`

const keysPath = () => `${tenantPath()}/keys`

/* A key is its path: escaped bytes, since keys need not be text. */
function pathOf({ key, keyBase64 }) {
  return key !== undefined ? encodeURIComponent(key) : [...atob(keyBase64)].map(c => `%${c.charCodeAt(0).toString(16).padStart(2, '0')}`).join('')
}

const nameOf = ({ key, keyBase64 }) => key ?? `base64:${keyBase64}`

function say(text, isBad = false) {
  $('message').textContent = text
  $('message').className = isBad ? 'bad' : 'soft'
}

/* Reads the keys again, or the next ones if there are more. */
async function list(isNext = false) {
  listing.abort()
  listing = new AbortController()
  shouldRetry = false
  // A list that is read again has as many keys as before.
  const query = new URLSearchParams({ prefix: filter.prefix.value, limit: isNext ? 200 : Math.min(1000, Math.max(200, listed?.length ?? 0)) })
  try {
    const after = isNext && listed.length ? `&after=${pathOf(listed.at(-1))}` : ''
    const page = await (await send(`${keysPath()}?${query}${after}`, { signal: listing.signal })).json()
    listed = isNext ? [...listed, ...page.keys] : page.keys
    hasMore = page.hasMore
    showKeys()
  } catch (error) {
    if (error.name === 'AbortError')
      return
    listed = null
    shouldRetry = !(error.status < 500)
    show($('keys'), make('li', { className: 'soft' }, error.message))
  }
}

function showKeys() {
  if (!listed)
    return
  // The Tab key visits one key only; the arrow keys visit the others.
  const visited = Math.max(0, listed.findIndex(entry => nameOf(entry) === current?.name))
  const items = listed.map((entry, i) => make('li', {}, make('button', {
    type: 'button', title: nameOf(entry), onclick: () => select(entry), 'aria-current': String(current?.name === nameOf(entry)),
    tabIndex: i === visited ? 0 : -1,
  }, quote(nameOf(entry)), isCollection(entry) ? make('small', {}, entry.kind) : '',
  make('span', {}, entry.expiresAt ? left(entry.expiresAt) : ''))))
  if (hasMore)
    items.push(make('li', {}, make('button', { type: 'button', tabIndex: -1, onclick: () => list(true) }, 'More keys')))
  if (items.length === 0)
    items.push(make('li', { className: 'soft' }, filter.prefix.value ? 'No key has this prefix.' : 'This tenant has no keys yet.'))
  show($('keys'), ...items)
}

/* A text field changes line ends and cannot show bytes, so such a value is shown but not edited. */
function decode(bytes) {
  try {
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)
    if (!/[\r\0]/.test(text) && bytes.length <= 1 << 20)
      return [text, true]
  } catch {
    // The value is not text.
  }
  const lines = []
  for (let i = 0; i < Math.min(bytes.length, 4096); i += 16) {
    const row = [...bytes.subarray(i, i + 16)]
    lines.push(`${i.toString(16).padStart(6, '0')}  ${row.map(b => b.toString(16).padStart(2, '0')).join(' ').padEnd(47)}  ${
      row.map(b => b > 31 && b < 127 ? String.fromCharCode(b) : '.').join('')}`)
  }
  return [lines.join('\n'), false]
}

function edit(entry) {
  current = entry
  if (!entry)
    chosen = null
  editor.key.value = entry?.name ?? ''
  editor.key.readOnly = entry !== null
  editor.value.value = entry?.text ?? ''
  editor.value.readOnly = !canWrite() || (entry !== null && !entry.isText)
  editor.ttl.value = ''
  showExpiry()
  showElements(entry ?? {})
  $('facts').textContent = !entry ? ''
    : entry.page ? `${entry.page.kind} · ${countOf(entry.page)} · ${size(entry.length)} · revision ${entry.revision}`
    : `${size(entry.length)} · revision ${entry.revision}${entry.isText ? '' : ' · not editable text'}`
  $('save').disabled = editor.value.readOnly
  $('delete').disabled = entry === null
  showKeys()
}

function showExpiry() {
  editor.ttl.placeholder = current?.expiresAt ? Math.max(0, Math.round(timeUntil(current.expiresAt) / 1000)) : 'never'
}

const isEdited = () => editor.value.value !== (current?.text ?? '') || editor.ttl.value !== ''

/* Reads a value, or a page of a collection. The key can have got another kind since it was listed. */
async function read(key, place) {
  const [expected, other] = isCollection(key) ? [readElements, readValue] : [readValue, readElements]
  try {
    return await expected(key, place)
  } catch (error) {
    if (error.status !== 409)
      throw error
    return other(key)
  }
}

async function readValue(key) {
  const path = `${keysPath()}/${pathOf(key)}`
  const answer = await send(path)
  const bytes = new Uint8Array(await answer.arrayBuffer())
  const [text, isText] = decode(bytes)
  return { ...identify(key, 'string', answer), path, text, isText, length: bytes.length, expiresAt: answer.headers.get('RaftKv-Expires-At') }
}

/* Returns the properties that an open key of any kind has. */
function identify(key, kind, answer) {
  // A proxy that compresses changes the tag "17" to W/"17" or "17-gzip".
  const revision = answer.headers.get('ETag').match(/\d+/)[0]
  return { key: { ...key, kind }, name: nameOf(key), revision }
}

/* Opens a key. Of several clicks, the last one counts. */
async function load(key, place) {
  const opened = current
  chosen = key
  try {
    const entry = await read(key, place)
    if (chosen !== key)
      return
    if (!place)
      editor.find.value = ''
    // Another page does not show what has changed in a collection, so Delete still expects the revision that was opened.
    const isChanged = Boolean(entry.page && place) && entry.revision !== opened.revision
    edit(isChanged ? { ...entry, revision: opened.revision } : entry)
    say(isChanged ? changedText : '', isChanged)
  } catch (error) {
    if (chosen === key)
      say(error.message, true)
  }
}

/* Shows the error of Save or Delete. Status 409 means that the open key has got another kind. */
const sayFailure = error => say(current && [409, 412].includes(error.status) ? changedText : error.message, true)

async function save() {
  const query = editor.ttl.value ? `?ttlMs=${Math.round(1000 * editor.ttl.value)}` : current ? '?keepExpiry=true' : ''
  const headers = current ? { 'If-Match': `"${current.revision}"` } : { 'If-None-Match': '*' }
  const tenant = dataTenant
  try {
    const key = current?.key ?? { key: editor.key.value }
    await send(`${current?.path ?? `${keysPath()}/${pathOf(key)}`}${query}`, { method: 'PUT', headers, body: editor.value.value })
    if (tenant !== dataTenant)
      return
    await select(key)
    say('Saved.')
    list()
  } catch (error) {
    sayFailure(error)
  }
}

async function remove() {
  if (!confirm(`Delete ${current.name}?`))
    return
  try {
    await send(current.path, { method: 'DELETE', headers: { 'If-Match': `"${current.revision}"` } })
    edit(null)
    setDataAddress(false)
    say('Deleted.')
    list()
  } catch (error) {
    sayFailure(error)
  }
}

// True while the list or the open key may be older than the node's.
let isListOld = false
let isKeyOld = false
let isRefreshing = false

/* Reads the list again, and the open key if asked. Many calls a second mean one request at a time, and at most two of each a second. */
async function refresh(withKey) {
  isListOld = true
  isKeyOld ||= withKey
  if (isRefreshing)
    return
  isRefreshing = true
  while (isListOld) {
    await whenVisible()
    const readsKey = isKeyOld
    isListOld = isKeyOld = false
    if (readsKey)
      await refreshKey()
    await list()
    await pause(500)
  }
  isRefreshing = false
}

/* Shows the present value of the open key, unless the user has typed into the editor. */
async function refreshKey() {
  const before = current
  if (!before)
    return
  try {
    const entry = await read(before.key, before.place)
    if (current !== before || (entry.revision === before.revision && entry.expiresAt === before.expiresAt))
      return
    // Without the list of changes, a change in another page of a collection would stay unnoticed.
    if (isEdited() || (before.page && entry.page && !filter.watch.checked))
      return say($('message').textContent === changedText ? changedText : 'Another client has changed this key.', true)
    edit(entry)
    say('')
  } catch (error) {
    if (current === before && error.status === 404)
      say('This key has expired, or another client has deleted it.', true)
    // The list can be read although the key could not, at the end of an election. No later change may come to repeat the read.
    else if (!(error.status < 500))
      isListOld = isKeyOld = true
  }
}

// The tenant's number of keys when its empty list was last read again.
let countedKeys = 0

/* Reads an empty list again if the table of tenants counts keys. Once for each count, because the list does not show all that is counted. */
function refreshEmptyList(tenants) {
  const keys = tenants.find(t => t.name === dataTenant)?.keys
  if (!isDataOpen || listed?.length !== 0 || filter.prefix.value || keys === countedKeys)
    return
  countedKeys = keys
  if (keys)
    refresh(false)
}

/* Counts the times to live down, and repeats a failed read. Called once a second. */
function showTimesLeft() {
  // Another client may have prolonged a key that seems to have expired, so the node is asked, too.
  const hasExpired = entry => entry?.expiresAt && isPast(entry.expiresAt)
  const isKeyDue = Boolean(hasExpired(current)) && !current.isChecked
  if (isKeyDue)
    current.isChecked = true
  if (isKeyDue || shouldRetry || listed?.some(hasExpired))
    refresh(isKeyDue || shouldRetry)
  listed &&= listed.filter(entry => !hasExpired(entry))
  showExpiry()
  showKeys()
  showLocks()
}

/* Shows what an address names. A key that is open already keeps the text that the user has typed. */
function openData({ tenant, prefix = '', key, keyBase64 }) {
  tenant ||= 'default'
  const asked = key ? { key } : keyBase64 ? { keyBase64 } : null
  const isOtherList = tenant !== dataTenant || prefix !== filter.prefix.value
  const isOtherKey = tenant !== dataTenant || asked?.key !== current?.key.key || asked?.keyBase64 !== current?.key.keyBase64 || (chosen && !current)
  filter.tenant.value = dataTenant = tenant
  filter.prefix.value = prefix
  $('its-queues').href = addressOf('queues', { tenant })
  if (isOtherList) {
    listed = null
    countedKeys = 0
    show($('keys'))
    list()
  }
  if (isOtherKey) {
    edit(null)
    say('')
    if (asked)
      load(asked)
  } else {
    // The read of another key may be under way.
    chosen = current?.key ?? null
  }
  if (!isOtherList && !isDataOpen)
    refresh(true)
  if (isOtherList || !isDataOpen) {
    followLocks()
    watch()
  }
  isDataOpen = true
  setDataAddress(false)
}

function closeData() {
  isDataOpen = false
  lockReading.abort()
  watching.abort()
}

/* The link of the navigation leads back to the same place. */
function setDataAddress(isStep) {
  const address = addressOf('data', { tenant: dataTenant, prefix: filter.prefix.value, key: chosen?.key, keyBase64: chosen?.keyBase64 })
  $('to-data').href = address
  if (isDataOpen)
    setAddress(address, isStep)
}

function select(key) {
  const loading = load(key)
  setDataAddress(true)
  return loading
}

$('filter').onsubmit = event => event.preventDefault()
filter.tenant.onchange = () => navigate('data', { tenant: filter.tenant.value.trim(), prefix: filter.prefix.value })
filter.prefix.oninput = () => {
  list()
  setDataAddress(false)
}
filter.prefix.onchange = () => {
  followLocks()
  watch()
}
filter.watch.onchange = watch
$('editor').onsubmit = event => {
  event.preventDefault()
  save()
}
$('delete').onclick = remove
$('new').onclick = () => {
  edit(null)
  setDataAddress(true)
  say('')
  editor.key.focus()
}
$('keys').onkeydown = event => {
  const step = { ArrowDown: 'nextElementSibling', ArrowUp: 'previousElementSibling' }[event.key]
  const next = step && event.target.closest('li')?.[step]?.querySelector('button')
  if (next) {
    event.preventDefault()
    next.focus()
  }
}
