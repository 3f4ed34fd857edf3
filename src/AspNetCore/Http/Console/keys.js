/* Keys of the chosen tenant. */

const filter = $('filter').elements
const editor = $('editor').elements
// The tenant whose keys are shown. Its field can have a name that the user is still typing.
let dataTenant = null
// The chosen prefix. Its field cannot hold line ends.
let dataPrefix = ''
let isDataOpen = false
let current = null
// The key that the user has asked for last; null for a new key.
let chosen = null
let listing = new AbortController()
// Rows of the table of keys; null until they are read.
let listed = null
// The place at which more keys begin; null if none follow.
let listEnd = null
// True if the last read of the list has failed for a reason that can pass, such as an election.
let shouldRetry = false

const keysPerPage = 200
const maxTextBytes = 1 << 20

/* Maximum number of pages with values in one read of the list. Long values make short pages, and further keys come without values. */
const maxValuePages = 3

const changedText = 'Another client has changed this key. Select it again to see its value.'

/* A browser or proxy could resolve an invalid name to another route. The node refuses ~ in its place, and explains the rule for names. */
const tenantPath = (tenant = dataTenant) => `v1/tenants/${/^(?!\.\.?$)[\w.-]+$/.test(tenant) ? tenant : '~'}`

const keysPath = () => `${tenantPath()}/keys`

const listOrder = () => filter.reverse.checked ? { reverse: true } : {}

/* A key is its path: escaped bytes, since keys need not be text. */
function pathOf({ key, keyBase64 }) {
  return key !== undefined ? encodeURIComponent(key) : [...atob(keyBase64)].map(c => `%${c.charCodeAt(0).toString(16).padStart(2, '0')}`).join('')
}

const nameOf = ({ key, keyBase64 }) => key ?? `base64:${keyBase64}`

function say(text, isBad = false) {
  $('editor').hidden &&= !text
  $('message').textContent = text
  $('message').className = isBad ? 'bad' : 'soft'
}

/* Reads the keys again, or the next ones if there are more. */
async function list(isNext = false) {
  listing.abort()
  listing = new AbortController()
  shouldRetry = false
  const { signal } = listing
  const least = lookup ? matchesPerPage : keysPerPage
  // A list that is read again has as many keys as before.
  const limit = isNext ? least : Math.min(1000, Math.max(least, listed?.length ?? 0))
  try {
    const { keys, next } = await (lookup ? readMatches : readKeys)(isNext ? listEnd : null, limit, signal)
    listed = [...(isNext ? listed : []), ...keys.map(toRow)]
    listEnd = next
    showKeys()
  } catch (error) {
    if (signal.aborted)
      return
    shouldRetry = canPass(error)
    clearKeys(error.message)
  }
}

async function readKeys(next, limit, signal) {
  const keys = []
  for (let valuePages = maxValuePages; valuePages >= 0; valuePages--) {
    const query = new URLSearchParams({ prefix: dataPrefix, ...listOrder(), limit: limit - keys.length, ...(valuePages && { values: true }) })
    try {
      const page = await (await send(`${keysPath()}?${query}${next === null ? '' : `&after=${next}`}`, { signal })).json()
      keys.push(...page.keys)
      next = page.hasMore ? pathOf(keys.at(-1)) : null
      if (next === null || keys.length >= limit)
        break
    } catch (error) {
      // A node before 0.5 refuses the parameter for values.
      if (error.status !== 400 || !valuePages)
        throw error
    }
  }
  return { keys, next }
}

/* Returns a value as text; undefined if it is binary or too long. */
function decode(bytes) {
  try {
    return bytes.length > maxTextBytes ? undefined : new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)
  } catch {
    return undefined
  }
}

function dump(bytes) {
  const lines = []
  for (let i = 0; i < Math.min(bytes.length, 4096); i += 16) {
    const row = [...bytes.subarray(i, i + 16)]
    lines.push(`${i.toString(16).padStart(6, '0')}  ${row.map(b => b.toString(16).padStart(2, '0')).join(' ').padEnd(47)}  ${
      row.map(b => b > 31 && b < 127 ? String.fromCharCode(b) : '.').join('')}`)
  }
  return lines.join('\n')
}

function edit(entry) {
  const keepsText = entry?.name === current?.name && !$('forms').hidden && $('record').hidden
  current = entry
  $('editor').hidden &&= !entry
  if (!entry)
    chosen = null
  editor.key.value = entry?.name ?? ''
  editor.key.readOnly = entry !== null
  editor.value.value = entry?.text ?? ''
  editor.value.readOnly = !canWrite() || (entry !== null && !entry.isText)
  editor.ttl.value = ''
  showExpiry()
  showElements(entry ?? {})
  $('forms').hidden = !formatJson(entry?.decoded)
  showValue(!$('forms').hidden && !keepsText)
  $('facts').textContent = !entry ? ''
    : entry.page ? `${entry.page.kind} · ${countOf(entry.page)} · ${size(entry.length)} · revision ${entry.revision}`
    : `${size(entry.length)} · revision ${entry.revision}${entry.isText ? '' : ' · not editable text'}`
  $('save').disabled = editor.value.readOnly
  $('delete').disabled = entry === null
  showKeys()
}

/* Shows the value formatted, or in its field. Formatting never changes the text that Save writes. */
function showValue(shouldFormat) {
  const lines = shouldFormat ? formatJson(current.isText ? editor.value.value : current.decoded) : null
  $('record').replaceChildren(lines ?? '')
  $('record').hidden = !lines
  editor.value.hidden = Boolean(lines || current?.page)
  $('as-record').ariaPressed = Boolean(lines)
  $('as-text').ariaPressed = !lines
  $('as-text').textContent = editor.value.readOnly ? 'As stored' : 'Edit'
  showIndexWarning()
  if (shouldFormat && !lines)
    say('This text cannot be formatted as a JSON object or array.', true)
}

function clearEditor(isHidden) {
  edit(null)
  say('')
  $('editor').hidden = isHidden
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
  const decoded = decode(bytes)
  // A text field changes line ends and cannot show bytes, so such a value is shown but not edited.
  const isText = decoded !== undefined && !/[\r\0]/.test(decoded)
  const expiresAt = answer.headers.get('RaftKv-Expires-At')
  return { ...identify(key, 'string', answer), path, decoded, text: isText ? decoded : dump(bytes), isText, length: bytes.length, expiresAt }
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
    readTree(true)
  } catch (error) {
    sayFailure(error)
  }
}

async function remove() {
  if (!confirm(`Delete ${current.name}?${isIndexed(current.name) ? ' Its index entries stay until the next repair.' : ''}`))
    return
  try {
    await send(current.path, { method: 'DELETE', headers: { 'If-Match': `"${current.revision}"` } })
    edit(null)
    setDataAddress(false)
    say('Deleted.')
    list()
    readTree(true)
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
  isListOld = isTreeOld = true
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
    else if (canPass(error))
      isListOld = isKeyOld = true
  }
}

// The tenant's number of keys when its empty list was last read again.
let countedKeys = 0

/* Reads an empty list again if the table of tenants counts keys. Once for each count, because the list does not show all that is counted. */
function refreshEmptyList(tenants) {
  const keys = tenants.find(t => t.name === dataTenant)?.keys
  if (!isDataOpen || listed?.length !== 0 || dataPrefix || lookup || keys === countedKeys)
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
  if (isKeyDue || shouldRetry || listed?.some(row => hasExpired(row.key)))
    refresh(isKeyDue || shouldRetry)
  if (listed?.some(row => row.key.expiresAt)) {
    listed = listed.filter(row => !hasExpired(row.key))
    showKeys()
  }
  showExpiry()
  refreshTree()
  showLocks()
}

/* Shows what an address names. A key that is open already keeps the text that the user has typed. */
function openData({ tenant, prefix = '', key, keyBase64, index, equal = '', reverse }) {
  tenant ||= 'default'
  const asked = key ? { key } : keyBase64 ? { keyBase64 } : null
  const isOtherTenant = tenant !== dataTenant
  const isOtherList = isOtherTenant || prefix !== dataPrefix || index !== lookup?.index || equal !== (lookup?.equal ?? '')
    || (reverse === 'true') !== filter.reverse.checked
  const isOtherKey = isOtherTenant || asked?.key !== current?.key.key || asked?.keyBase64 !== current?.key.keyBase64 || (chosen && !current)
  filter.tenant.value = dataTenant = tenant
  filter.prefix.value = dataPrefix = prefix
  filter.reverse.checked = reverse === 'true'
  lookup = index ? { index, equal } : null
  if (isOtherTenant)
    [branches, indexes, indexError, subscriptions] = [new Map(), null, '', []]
  if (isOtherTenant || !isDataOpen)
    followIndexes()
  showIndexes()
  showSubscriptions()
  readTree(isOtherTenant || !isDataOpen)
  $('its-queues').href = addressOf('queues', { tenant })
  if (isOtherList) {
    countedKeys = 0
    showLookup()
    clearKeys('')
    list()
  }
  if (isOtherKey) {
    clearEditor(!asked)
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
  indexReading.abort()
  watching.abort()
}

/* The link of the navigation leads back to the same place. */
function setDataAddress(isStep) {
  const address = addressOf('data',
    { tenant: dataTenant, prefix: dataPrefix, ...lookup, ...listOrder(), key: chosen?.key, keyBase64: chosen?.keyBase64 })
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
filter.tenant.onchange = () => navigate('data', { tenant: filter.tenant.value.trim(), prefix: dataPrefix })
filter.prefix.oninput = () => {
  dataPrefix = filter.prefix.value
  lookup = null
  listEnd = null
  $('more').hidden = true
  $('counted').textContent = ''
  list()
  readTree(false)
  showIndexes()
  showLookup()
  setDataAddress(false)
}
filter.prefix.onchange = () => {
  followLocks()
  watch()
}
filter.reverse.onchange = () => {
  clearKeys('')
  list()
  setDataAddress(true)
}
filter.watch.onchange = watch
$('editor').onsubmit = event => {
  event.preventDefault()
  save()
}
$('delete').onclick = remove
$('as-record').onclick = () => showValue(true)
$('as-text').onclick = () => showValue(false)
$('new').onclick = () => {
  clearEditor(false)
  setDataAddress(true)
  editor.key.focus()
}
$('close').onclick = () => {
  $('keys').querySelector('[aria-current=true]')?.focus()
  clearEditor(true)
  setDataAddress(true)
}
