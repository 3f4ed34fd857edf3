/* JSON of users. The page shows its tokens, because parsed objects round long numbers, reorder properties and lose repeated ones. */

const maxFormattedTokens = 20_000
const maxIndentation = 20

const nestingOf = token => token === '{' || token === '[' ? 1 : token === '}' || token === ']' ? -1 : 0

const typeOfToken = token => token[0] === '"' ? 'string' : /^[-\d]/.test(token) ? 'number' : /^[a-z]/.test(token) ? 'literal' : ''

/* Returns the tokens of an object or array; null for any other text. */
function tokensOf(text = '') {
  if (!/^\s*[{[]/.test(text))
    return null
  try {
    JSON.parse(text)
    return text.match(/"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\]:,]|[^\s{}[\]:,]+/g)
  } catch {
    return null
  }
}

/* Escapes the characters that are invisible or change the direction of the text behind them. */
const escapeControls = text => text.replace(/[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu,
  c => ({ '\n': '\\n', '\r': '\\r', '\t': '\\t' })[c] ?? `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`)

/* Returns a token without needless escapes: .NET stores "ä" as "\u00E4". */
const readable = token => token[0] === '"' ? escapeControls(JSON.stringify(JSON.parse(token))) : token

/* Returns a token for a single line. A mark behind right-to-left text keeps it from changing places with the next token. */
function spaced(token) {
  const text = token === ':' || token === ',' ? `${token} ` : readable(token)
  return /[\u0590-\u08ff\u200f\ufb1d-\ufefc]/.test(text) ? `${text}\u200e` : text
}

/* Returns the tokens of each property of an object; null for an array, and if a name is repeated. */
function propertiesOf(tokens) {
  if (tokens[0] !== '{')
    return null
  const properties = new Map()
  for (let start = 1, i = 3, depth = 0; i < tokens.length; i++) {
    depth += nestingOf(tokens[i])
    if (depth < 0 || (depth === 0 && tokens[i] === ',')) {
      const name = JSON.parse(tokens[start])
      if (properties.has(name))
        return null
      properties.set(name, tokens.slice(start + 2, i))
      start = i + 1
    }
  }
  return properties
}

/* Returns an object or array with a line for each value; null for any other text, and for one with too many tokens. */
function formatJson(text) {
  const tokens = tokensOf(text)
  if (!tokens || tokens.length > maxFormattedTokens)
    return null
  const lines = document.createDocumentFragment()
  let depth = 0
  tokens.forEach((token, i) => {
    const [isFirst, isEnd] = [nestingOf(tokens[i - 1]) > 0, nestingOf(token) < 0]
    depth += isFirst - isEnd
    if (i === 0 || tokens[i - 1] === ',' || isFirst !== isEnd)
      lines.append(make('div', {}, '  '.repeat(Math.min(depth, maxIndentation))))
    const type = tokens[i + 1] === ':' ? 'property' : typeOfToken(token)
    lines.lastChild.append(type ? make('span', { className: type }, readable(token)) : token === ':' ? ': ' : token)
  })
  return lines
}
