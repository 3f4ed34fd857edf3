/* The open key if it is a collection: a table with one page of its elements. */

const elementsPerPage = 100
const shownCharacters = 500
const shownFields = 20
const endOfYear9999 = 253402300799999

/* For each kind: the words for its elements, whether a prefix can select them, and the content of its columns. */
const collectionKinds = {
  hash: { one: 'field', many: 'fields', hasNames: true, columns: { Field: namePart, Value: valuePart } },
  list: { one: 'element', many: 'elements', columns: { Index: indexPart, Value: valuePart } },
  set: { one: 'member', many: 'members', hasNames: true, columns: { Member: namePart } },
  zset: { one: 'member', many: 'members', hasNames: true, columns: { Rank: indexPart, Member: namePart, Score: e => [e.score] } },
  stream: { one: 'entry', many: 'entries', columns: { ID: namePart, 'Time (UTC)': timePart, Fields: fieldsPart } },
}

const isCollection = ({ kind }) => kind !== undefined && kind !== 'string'

const countOf = ({ kind, count }) => `${number.format(count)} ${collectionKinds[kind][count === 1 ? 'one' : 'many']}`

/* Reads a page. Its place has the prefix of the names, and the `next` of each page before it. */
async function readElements(key, place = { prefix: '', afters: [] }) {
  const path = `${keysPath()}/${pathOf(key)}`
  const query = new URLSearchParams({ prefix: place.prefix, limit: elementsPerPage })
  if (place.afters.length)
    query.set('after', place.afters.at(-1))
  let answer
  try {
    answer = await send(`${tenantPath()}/elements/${pathOf(key)}?${query}`)
  } catch (error) {
    if (error.status !== 409 || !(place.prefix || place.afters.length))
      throw error
    // The key has got another kind, which does not have this place.
    editor.find.value = ''
    return readElements(key)
  }
  const page = await answer.json()
  return { ...identify(key, page.kind, answer), path, text: '', isText: false, length: page.bytes, expiresAt: page.expiresAt, page, place }
}

function textPart(text, base64) {
  const whole = text ?? `base64:${base64}`
  const rest = whole.length - shownCharacters
  return [make('bdi', { className: text === undefined ? 'soft' : '' }, whole.slice(0, shownCharacters)),
    rest > 0 ? make('span', { className: 'soft' }, ` … ${plural(rest, 'more character')}`) : '']
}

function indexPart({ index }) {
  return [number.format(index)]
}

function namePart({ name, nameBase64 }) {
  return textPart(name, nameBase64)
}

function valuePart({ value, valueBase64 }) {
  return textPart(value, valueBase64)
}

/* A client can choose any number as the first part of an id. */
function timePart({ name }) {
  const time = Number(name.split('-')[0])
  return [time <= endOfYear9999 ? timeOf(time) : '']
}

/* An entry whose bytes are no list of fields has a value instead. */
function fieldsPart(entry) {
  if (!entry.fields)
    return valuePart(entry)
  const rest = entry.fields.length - shownFields
  const lines = entry.fields.slice(0, shownFields).map(field =>
    make('div', {}, ...namePart(field), make('span', { className: 'soft' }, ' = '), ...valuePart(field)))
  return rest > 0 ? [...lines, make('div', { className: 'soft' }, `… ${plural(rest, 'more field')}`)] : lines
}

function showElements({ page, place } = {}) {
  $('elements').hidden = !page
  editor.ttl.readOnly = Boolean(page)
  if (!page) {
    editor.find.value = ''
    return
  }
  const { one, many, hasNames, columns } = collectionKinds[page.kind]
  editor.find.hidden = !hasNames
  editor.find.ariaLabel = `Find ${many}`
  editor.find.placeholder = `Find ${many} by prefix`
  const titles = Object.keys(columns)
  const rows = page.elements.map(element => make('tr', {}, ...titles.map(title => make('td', {}, ...columns[title](element)))))
  if (rows.length === 0) {
    const text = place.afters.length ? `No more ${many}.` : place.prefix ? `No ${one} has this prefix.` : `No ${many}.`
    rows.push(make('tr', {}, make('td', { className: 'soft', colSpan: titles.length }, text)))
  }
  show($('elements').querySelector('thead tr'), ...titles.map(title => make('th', { className: title.split(' ')[0].toLowerCase() }, title)))
  show($('elements').querySelector('tbody'), ...rows)
  $('page').textContent = `Page ${number.format(place.afters.length + 1)}`
  $('previous').disabled = place.afters.length === 0
  $('next').disabled = !page.next
}

async function turnTo(prefix, afters) {
  await load({ ...current.key }, { prefix, afters })
  $('fields').scrollTop = 0
}

editor.find.oninput = () => turnTo(editor.find.value, [])
$('previous').onclick = () => turnTo(current.place.prefix, current.place.afters.slice(0, -1))
$('next').onclick = () => turnTo(current.place.prefix, [...current.place.afters, current.page.next])
