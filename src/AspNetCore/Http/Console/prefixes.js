/* The tree of the tenant's prefixes. Only the levels that lead to the chosen prefix are read. */

const prefixesPerPage = 30
const maxLevels = 12

/* Milliseconds for which the changes of other clients do not make the page read the tree again. */
const treeRest = 5000

// For each level that was read: its `prefixes`, the `next` of its last page, and the `error` of its last read.
let branches = new Map()
let treeReadAt = 0
let isTreeOld = false

/* Returns '', 'a:' and 'a:b/' for 'a:b/c'. */
const levelsOf = prefix => ['', ...[...prefix.matchAll(/[:/]/g)].map(({ index }) => prefix.slice(0, index + 1))].slice(0, maxLevels)

/* Reads the levels that are missing, or all of them. */
async function readTree(isAgain) {
  const tree = branches = new Map(levelsOf(dataPrefix).map(level => [level, branches.get(level) ?? { prefixes: [] }]))
  if (isAgain)
    [treeReadAt, isTreeOld] = [performance.now(), false]
  showTree()
  for (const [level, branch] of tree) {
    // A level keeps the further pages that the user has asked for.
    if (tree === branches && (!branch.request || (isAgain && !branch.isExtended)))
      await readBranch(level, false)
  }
}

async function readBranch(level, isNext) {
  const branch = branches.get(level)
  const query = new URLSearchParams({ prefix: level, limit: prefixesPerPage, ...(isNext && { after: branch.next }) })
  const request = branch.request = readNewRoute(`${tenantPath()}/prefixes?${query}`)
  branch.isExtended = isNext
  try {
    const { prefixes, next } = await request
    if (branch.request === request)
      Object.assign(branch, { prefixes: isNext ? [...branch.prefixes, ...prefixes] : prefixes, next, error: null })
  } catch (error) {
    branch.error = error.message
    isTreeOld ||= canPass(error)
  }
  showTree()
}

/* Reads an old tree again. Called once a second. */
function refreshTree() {
  if (isTreeOld && performance.now() - treeReadAt > treeRest)
    readTree(true)
}

function showTree() {
  show($('prefixes'), makeBranch({ prefix: '' }, 'All keys'))
}

function makeBranch({ prefix, keys, hasMoreKeys }, name) {
  const link = linkTo('data', { tenant: dataTenant, prefix }, quote(escapeControls(name)))
  link.ariaCurrent = !lookup && prefix === dataPrefix ? 'true' : null
  link.append(make('span', {}, keys ? `${keys}${hasMoreKeys ? '+' : ''}` : ''))
  if (!branches.has(prefix))
    return make('li', {}, link)
  const { prefixes, next, error } = branches.get(prefix)
  // The chosen prefix can lie behind the pages that were read.
  const below = [...branches.keys()].find(level => level.length > prefix.length)
  const children = next && below && !prefixes.some(child => child.prefix === below) ? [...prefixes, { prefix: below }] : prefixes
  const items = children.map(child => makeBranch(child, child.prefix.slice(prefix.length)))
  if (next)
    items.push(make('li', {}, make('button', { type: 'button', className: 'link soft', value: prefix }, 'Search for more')))
  if (error)
    items.push(make('li', { className: 'soft' }, error))
  return make('li', {}, link, make('ul', {}, ...items))
}

$('prefixes').onclick = ({ target }) => void (target.matches('button') && readBranch(target.value, true))
