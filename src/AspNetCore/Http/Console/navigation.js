/* Views and their addresses, such as #/data?tenant=orders&key=k. The address says what the page shows, so that users can share it. */

/* `open` gets the parameters of each new address of its view. `close` ends the view's requests. */
const views = {
  overview: { title: 'Overview' },
  tenants: { title: 'Tenants', open: openTenants, close: () => tenantReading.abort() },
  data: { title: 'Data', isForTenants: true, open: openData, close: closeData },
  queues: { title: 'Queues', isForTenants: true, open: openQueues, close: () => queueReading.abort() },
  activity: { title: 'Activity' },
}

// Name of the open view; null until the user's rights are known.
let view = null

/* Empty parameters are left out. Colons and slashes, which most keys have, stay readable. */
function addressOf(name, parameters = {}) {
  const query = String(new URLSearchParams(Object.entries(parameters).filter(([, value]) => value))).replace(/%3A|%2F/g, decodeURIComponent)
  return `#/${name}${query && `?${query}`}`
}

const linkTo = (name, parameters, content, className = '') => make('a', { href: addressOf(name, parameters), className }, content)

/* Changes the address only. A change that is no step, such as a typed letter, does not count for the back button. */
function setAddress(address, isStep) {
  if (address !== location.hash)
    history[isStep ? 'pushState' : 'replaceState'](null, '', address)
}

function navigate(name, parameters, isStep = true) {
  setAddress(addressOf(name, parameters), isStep)
  showAddress()
}

/* Returns the view and the parameters of the address, or the nearest ones that the user's rights open. */
function readAddress() {
  const [, asked, query] = location.hash.match(/^#\/(\w+)\??(.*)/) ?? []
  const [name, parameters] = Object.hasOwn(views, asked) ? [asked, Object.fromEntries(new URLSearchParams(query))] : ['overview', {}]
  if (isAdministrator() || (views[name].isForTenants && parameters.tenant === rights.tenant))
    return [name, parameters]
  const own = [views[name].isForTenants ? name : 'data', { tenant: rights.tenant }]
  setAddress(addressOf(...own), false)
  return own
}

function showAddress() {
  const [name, parameters] = readAddress()
  if (name !== view) {
    views[view]?.close?.()
    scrollTo(0, 0)
  }
  view = document.body.dataset.view = name
  for (const [other, { isForTenants }] of Object.entries(views)) {
    $(`view-${other}`).hidden = other !== name
    $(`to-${other}`).hidden = !isForTenants && !isAdministrator()
    $(`to-${other}`).ariaCurrent = other === name ? 'page' : null
  }
  showTitle()
  views[name].open?.(parameters)
}

/* The title shows problems in a tab that is not open. */
function showTitle() {
  document.title = `${document.body.matches('.impaired, .bad') ? '(!) ' : ''}${view ? `${views[view].title} · ` : ''}RaftKv`
}

/* Called for each new connection to the node, which can have another token. */
function startBrowser() {
  if (!isAdministrator()) {
    show($('problems'))
    show($('names'))
    show($('dead-count'))
  }
  $('browse').hidden = false
  closeData()
  showAddress()
}

addEventListener('hashchange', () => $('browse').hidden || showAddress())
// A link to the open address reads its content again, such as a page of dead letters.
addEventListener('click', ({ target }) => target.closest('a')?.href === location.href && showAddress())
