/* The table of the listed keys. JSON objects of one shape get a column for each property. */

const maxColumns = 30
const cellCharacters = 200

/* Share of the cells that the objects must fill to count as one shape. */
const minFilledShare = 0.4

const shorten = text => text.length > cellCharacters ? `${text.slice(0, cellCharacters)}…` : text

/* Returns the text and the class of the cell for a JSON value. A string keeps its quotes if it could be taken for another type. */
function describeTokens(tokens) {
  const type = typeOfToken(tokens[0])
  const isPlain = type === 'string' && !/^"(-?[\d.]+([eE][-+]?\d+)?|true|false|null|[[{ ].*|.* |)"$/.test(tokens[0])
  return [isPlain ? escapeControls(shorten(JSON.parse(tokens[0]))) : shorten(tokens.slice(0, cellCharacters).map(spaced).join('')), type]
}

/* Returns a listed key with the cells for its value. The list does not keep the value, which can be long. */
function toRow({ value, valueBase64, ...key }) {
  // The key of a queue has an expiry that never comes.
  if (isCollection(key))
    return { key: key.kind === 'queue' ? { ...key, expiresAt: null } : key, whole: ['', ''] }
  if (valueBase64 !== undefined)
    return { key, whole: [`binary, ${size(atob(valueBase64).length)}`, 'note'] }
  if (!value)
    return { key, whole: [value === '' ? 'empty' : 'not loaded', 'note'] }
  const tokens = value.length <= maxTextBytes ? tokensOf(value) : null
  const properties = tokens && propertiesOf(tokens)
  return {
    key,
    whole: tokens ? describeTokens(tokens) : [escapeControls(shorten(value)), ''],
    cells: properties?.size ? new Map([...properties].map(([name, part]) => [name, describeTokens(part)])) : null,
  }
}

/* Returns the names of all properties; none if the objects have too little in common. */
function findColumns(rows) {
  const objects = rows.filter(row => row.cells)
  const names = objects.flatMap(row => [...row.cells.keys()])
  const columns = [...new Set(names)]
  return 2 * objects.length >= rows.length && names.length >= minFilledShare * columns.length * objects.length ? columns : []
}

const makeCell = ([text, className] = ['', ''], colSpan = 1) => make('td', { className, title: text, colSpan }, text)

function showKeys() {
  if (!listed)
    return
  const all = findColumns(listed)
  const columns = all.slice(0, maxColumns)
  const hasExpiry = listed.some(row => row.key.expiresAt)
  const shared = levelsOf(dataPrefix).at(-1)
  const isNumber = name => listed.some(row => row.cells?.get(name)?.[1] === 'number')
  const titles = [
    make('th', { title: shared }, 'Key', shared && make('code', {}, ` ${escapeControls(shared)}…`)),
    ...(hasExpiry ? [make('th', { className: 'number' }, 'Expires in')] : []),
    ...columns.map(name => make('th', { className: isNumber(name) ? 'number' : '', title: shorten(name) }, escapeControls(shorten(name)))),
    make('th', {}, columns.length === 0 ? 'Value' : all.length > maxColumns ? `and ${number.format(all.length - maxColumns)} more` : ''),
  ]
  // The Tab key visits one key only; the arrow keys visit the others.
  const open = listed.findIndex(row => nameOf(row.key) === current?.name)
  const rows = listed.map(({ key, whole, cells }, i) => make('tr', {},
    make('th', { scope: 'row' },
      make('button', { type: 'button', title: nameOf(key), 'aria-current': String(i === open), tabIndex: i === Math.max(0, open) ? 0 : -1 },
        make('bdi', {}, escapeControls((key.key?.startsWith(shared) && key.key.slice(shared.length)) || nameOf(key))),
        isCollection(key) ? make('small', {}, key.kind) : '')),
    ...(hasExpiry ? [make('td', { className: 'number' }, make('span', {}, key.expiresAt ? left(key.expiresAt) : ''))] : []),
    ...(cells && columns.length ? [...columns.map(name => makeCell(cells.get(name))), makeCell()] : [makeCell(whole, columns.length + 1)])))
  show($('keys'), ...(rows.length ? [make('thead', {}, make('tr', {}, ...titles)), make('tbody', {}, ...rows)] : []))
  $('more').hidden = !listEnd
  $('count').hidden = Boolean(lookup)
  $('listed').textContent = rows.length || listEnd ? `${plural(rows.length, 'key')}${listEnd ? ' so far' : ''}`
    : lookup ? 'No record matches.' : dataPrefix ? 'No key has this prefix.' : 'This tenant has no keys yet.'
}

/* Replaces the table with a sentence. */
function clearKeys(text) {
  listed = null
  show($('keys'))
  $('more').hidden = true
  $('counted').textContent = ''
  $('listed').textContent = text
}

/* A count visits every key, so it runs only at the user's request. */
$('count').onclick = async () => {
  const result = make('span', {}, 'Counting')
  $('counted').replaceChildren(result)
  result.textContent = await readNewRoute(`${tenantPath()}/count?${new URLSearchParams({ prefix: dataPrefix })}`)
    .then(({ count }) => `${number.format(count)} in all`, error => error.message)
}
$('more-keys').onclick = () => list(true)
$('keys').onclick = async ({ target }) => {
  const row = target.closest('tbody tr')
  // A click that ends the selection of a cell's text opens nothing.
  if (!row || !(target.closest('button') || getSelection().isCollapsed))
    return
  await select({ ...listed[row.sectionRowIndex].key })
  $('editor').scrollIntoView({ block: 'nearest' })
}
$('keys').onkeydown = event => {
  const step = { ArrowDown: 'nextElementSibling', ArrowUp: 'previousElementSibling' }[event.key]
  const next = step && event.target.closest('tr')?.[step]?.querySelector('button')
  if (next) {
    event.preventDefault()
    next.focus()
  }
}
