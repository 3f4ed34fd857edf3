/* The open key if it is a collection: a table with one page of its elements. */

const elementsPerPage = 100
const shownCharacters = 500

const isCollection = ({ kind }) => kind !== undefined && kind !== 'string'

/* Reads a page. Its place has the prefix of the names, and the last name of each page before it, escaped for a URL. */
async function readElements(key, place = { prefix: '', afters: [] }) {
  const path = `${keysPath()}/${pathOf(key)}`
  const query = new URLSearchParams({ prefix: place.prefix, limit: elementsPerPage })
  const after = place.afters.length ? `&after=${place.afters.at(-1)}` : ''
  const answer = await send(`${tenantPath()}/elements/${pathOf(key)}?${query}${after}`)
  const page = await answer.json()
  return { ...identify(key, page.kind, answer), path, text: '', isText: false, length: page.bytes, expiresAt: page.expiresAt, page, place }
}

function elementCell(text, base64) {
  const whole = text ?? `base64:${base64}`
  const rest = whole.length - shownCharacters
  return make('td', {}, make('bdi', { className: text === undefined ? 'soft' : '' }, whole.slice(0, shownCharacters)),
    rest > 0 ? make('span', { className: 'soft' }, ` … ${plural(rest, 'more character')}`) : '')
}

function showElements({ page, place } = {}) {
  $('elements').hidden = !page
  editor.value.hidden = editor.ttl.readOnly = Boolean(page)
  if (!page) {
    editor.find.value = ''
    return
  }
  const rows = page.elements.map(e => make('tr', {}, elementCell(e.name, e.nameBase64), elementCell(e.value, e.valueBase64)))
  if (rows.length === 0)
    rows.push(make('tr', {}, make('td', { className: 'soft', colSpan: 2 }, place.afters.length ? 'No more fields.' : 'No field has this prefix.')))
  show($('elements').querySelector('tbody'), ...rows)
  $('page').textContent = `Page ${number.format(place.afters.length + 1)}`
  $('previous').disabled = place.afters.length === 0
  $('next').disabled = !page.hasMore
}

async function turnTo(prefix, afters) {
  await load({ ...current.key }, { prefix, afters })
  $('fields').scrollTop = 0
}

editor.find.oninput = () => turnTo(editor.find.value, [])
$('previous').onclick = () => turnTo(current.place.prefix, current.place.afters.slice(0, -1))
$('next').onclick = () => {
  const { name, nameBase64 } = current.page.elements.at(-1)
  turnTo(current.place.prefix, [...current.place.afters, escapeBytes(name, nameBase64)])
}
