/* Elements and texts. Text of users reaches the page only as text nodes and as attributes that are never code. */

const $ = id => document.getElementById(id)
const number = new Intl.NumberFormat('en-US')

// Milliseconds by which the node's clock is ahead of the browser's.
let clockAhead = 0

function make(name, properties = {}, ...children) {
  const element = document.createElement(name)
  for (const [key, value] of Object.entries(properties))
    key in element ? element[key] = value : element.setAttribute(key, value)
  element.append(...children)
  return element
}

function draw(name, attributes, ...children) {
  const element = document.createElementNS('http://www.w3.org/2000/svg', name)
  for (const [key, value] of Object.entries(attributes))
    element.setAttribute(key, value)
  element.append(...children)
  return element
}

/* Gives an element new children. Those that have not changed stay, and with them the focus, a selection, a tooltip and open details. */
function show(parent, ...children) {
  children.forEach((child, i) => {
    const [now, next] = [parent.childNodes[i], typeof child === 'string' ? document.createTextNode(child) : child]
    if (now?.open && next.nodeName === 'DETAILS')
      next.open = true
    if (!now)
      parent.append(next)
    else if (now.nodeName !== next.nodeName)
      now.replaceWith(next)
    else if (now.nodeType === Node.TEXT_NODE)
      now.data === next.data || (now.data = next.data)
    else if (!now.isEqualNode(next)) {
      for (const { name } of [...now.attributes])
        next.hasAttribute(name) || now.removeAttribute(name)
      for (const { name, value } of next.attributes)
        now.getAttribute(name) === value || now.setAttribute(name, value)
      now.onclick = next.onclick
      show(now, ...next.childNodes)
    }
  })
  while (parent.childNodes.length > children.length)
    parent.lastChild.remove()
}

/* Number of rows of a table in the overview. */
const overviewRows = 5

/* Shows a table, with its first rows until the user asks for all. Columns that begin with # contain numbers. */
function fill(table, columns, rows, firstRows = 10) {
  table.hidden = rows.length === 0
  const cell = (kind, value, column) => make(kind, { className: column.startsWith('#') ? 'number' : 'name' }, value)
  const isWhole = table.classList.contains('whole')
  const toggle = make('button', { type: 'button', className: 'link soft' }, isWhole ? 'Show fewer' : `Show all ${rows.length}`)
  toggle.onclick = () => {
    table.classList.toggle('whole')
    table.redraw()
  }
  table.redraw = () => fill(table, columns, rows, firstRows)
  show(table,
    make('thead', {}, make('tr', {}, ...columns.map(c => cell('th', c.replace('#', ''), c)))),
    make('tbody', {}, ...(isWhole ? rows : rows.slice(0, firstRows)).map(r => make('tr', {}, ...r.map((value, i) => cell('td', value, columns[i]))))),
    ...(rows.length > firstRows ? [make('tfoot', {}, make('tr', {}, make('td', { colSpan: columns.length }, toggle)))] : []))
}

/* Text of users can be written from right to left. It must not reorder the text beside it. */
const quote = text => make('bdi', { title: text }, text)

const plural = (count, one) => `${number.format(count)} ${one}${count === 1 ? '' : 's'}`

function size(bytes) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB']
  let unit = 0
  for (; bytes >= 1024 && unit < units.length - 1; unit++)
    bytes /= 1024
  return `${unit === 0 || bytes >= 100 ? Math.round(bytes) : bytes.toFixed(1)} ${units[unit]}`
}

/* Returns a short duration with two digits. */
function duration(milliseconds) {
  if (milliseconds >= 120_000)
    return period(milliseconds)
  const [value, unit] = milliseconds > 0 && milliseconds < 1 ? [milliseconds * 1000, 'µs']
    : milliseconds < 1000 ? [milliseconds, 'ms'] : [milliseconds / 1000, 's']
  return `${value < 9.95 ? Number(value.toFixed(1)) : Math.round(value)} ${unit}`
}

/* Returns the milliseconds until a time of the node; negative for a past one. */
const timeUntil = time => new Date(time) - Date.now() - clockAhead

/* Returns the time between now and a time of the node, in either direction. */
const distance = time => period(Math.abs(timeUntil(time)))

function period(milliseconds) {
  const seconds = Math.round(milliseconds / 1000)
  return seconds < 120 ? `${seconds} s` : seconds < 7200 ? `${Math.round(seconds / 60)} min`
    : seconds < 172800 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86400)} days`
}

const isPast = time => timeUntil(time) <= 0
const left = expiresAt => isPast(expiresAt) ? '0 s' : distance(expiresAt)

/* Returns date and time in UTC, like the node's log. */
const timeOf = time => new Date(time).toISOString().slice(0, 19).replace('T', ' ')

/* Returns a time for a table. A narrow column breaks it between date and time only. */
const stamp = time => make('time', { title: `${distance(time)} ago` }, ...timeOf(time).split(' ').flatMap(t => [make('span', {}, t), ' ']))
