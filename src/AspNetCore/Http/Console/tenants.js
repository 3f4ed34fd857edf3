/* The tenants in pages, and the busiest ones. */

const tenantFilter = $('tenant-filter').elements
let tenantReading = new AbortController()
let suggesting = new AbortController()

const readTenants = async (find, page, signal) => (await send(`v1/live/tenants?${new URLSearchParams({ find, page })}`, { signal })).json()

const tenantLink = tenant => linkTo('data', { tenant }, tenant)

/* Milliseconds for which a search waits for the next typed letter. */
const typingTime = 200

/* Reads a page of tenants again and again, until the next call. */
async function openTenants({ find = '', page }) {
  tenantReading.abort()
  tenantReading = new AbortController()
  const { signal } = tenantReading
  tenantFilter.find.value = find
  for (await pause(find ? typingTime : 0); !signal.aborted; await pause(5000)) {
    try {
      await whenVisible()
      showTenants(find, await readTenants(find.trim(), /^[1-9]\d{0,8}$/.test(page) ? page : 1, signal))
    } catch (error) {
      if (!signal.aborted)
        $('tenants-more').textContent = error.message
    }
  }
}

function showTenants(find, { tenants, count, page, pages }) {
  $('tenants-more').textContent = count ? plural(count, 'tenant') : 'No name contains this text.'
  $('tenants-pages').hidden = pages === 1
  $('tenants-page').textContent = `Page ${number.format(page)} of ${number.format(pages)}`
  for (const [id, target] of [['tenants-previous', page - 1], ['tenants-next', page + 1]]) {
    $(id).disabled = target < 1 || target > pages
    $(id).onclick = () => navigate('tenants', { find, page: target })
  }
  fill($('tenants').querySelector('table'), ['Name', '#Keys', '#Size', '#Partitions', '#Operations/s', '#'], tenants.map(t => [
    tenantLink(t.name),
    used(t.keys, t.settings.maxKeys, number.format), used(t.bytes, t.settings.maxBytes, size), number.format(t.settings.partitions),
    t.settings.maxOperationsPerSecond ? `up to ${number.format(t.settings.maxOperationsPerSecond)}` : 'no limit',
    linkTo('queues', { tenant: t.name }, 'queues')]), Infinity)
}

function showBusiestTenants({ load }) {
  const busiest = (load.tenants ?? []).slice(0, overviewRows)
  $('busiest').querySelector('p').hidden = busiest.length > 0
  fill($('busiest').querySelector('table'), ['Tenant', '#Requests/s'], busiest.map(t => [tenantLink(t.name), number.format(t.requests)]))
}

/* Offers the names that contain the text of a field. */
async function suggestTenants({ target }) {
  suggesting.abort()
  suggesting = new AbortController()
  const { signal } = suggesting
  await pause(typingTime)
  try {
    if (isAdministrator())
      show($('names'), ...(await readTenants(target.value.trim(), 1, signal)).tenants.map(t => make('option', { value: t.name })))
  } catch {
    // The user can still type the whole name.
  }
}

for (const field of document.querySelectorAll('[list=names]'))
  field.onfocus = field.oninput = suggestTenants
$('tenant-filter').onsubmit = event => event.preventDefault()
tenantFilter.find.oninput = () => navigate('tenants', { find: tenantFilter.find.value }, false)
