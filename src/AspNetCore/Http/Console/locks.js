/* Locks of the chosen tenant. */

/* Maximum number of locks, and of holders and waiting owners of each. */
const [maxLocks, maxOwners] = [50, 3]

let locks = []
let lockReading = new AbortController()

/* Reads the locks again and again, until the next call. */
async function followLocks() {
  lockReading.abort()
  lockReading = new AbortController()
  const { signal } = lockReading
  locks = []
  showLocks()
  while (!signal.aborted) {
    let wait = 2000
    try {
      await whenVisible()
      const start = performance.now()
      const query = new URLSearchParams({ prefix: dataPrefix, limit: maxLocks + 1 })
      locks = await (await send(`${tenantPath()}/locks?${query}`, { signal })).json()
      showLocks()
      // The node looks through all keys for locks. A tenant with many keys is read less often.
      wait = Math.max(wait, 20 * (performance.now() - start))
    } catch {
      // The list of keys shows the reason.
    }
    await pause(wait)
  }
}

function showLocks() {
  $('locks').hidden = locks.length === 0
  $('locks-more').textContent = locks.length > maxLocks ? `the first ${maxLocks}` : ''
  fill($('locks').querySelector('table'), ['Lock', 'Held by', '#Fencing token', '#Time left', 'Waiting'], locks.slice(0, maxLocks).flatMap(lock => {
    const holders = lock.holders.slice(0, maxOwners).map(h => [
      describeOwner(h.owner), String(h.fencingToken), h.expiresAt ? left(h.expiresAt) : ''])
    if (holders.length === 0)
      holders.push(['', '', ''])
    if (lock.holders.length > maxOwners)
      holders.push([`and ${number.format(lock.holders.length - maxOwners)} more`, '', ''])
    return holders.map((holder, i) => i === 0 ? [quote(lock.name), ...holder, describeWaiting(lock.waiting)] : ['', ...holder, ''])
  }))
}

/* The library names an owner after its instance, with a random part for each call. */
function describeOwner(owner) {
  const [, instance, call] = owner.match(/^(.+)(\/[0-9a-f]{4})[0-9a-f]{12}$/) ?? []
  return instance ? make('bdi', { title: owner }, instance, make('small', { className: 'soft' }, call)) : quote(owner)
}

function describeWaiting(owners) {
  const shown = owners.slice(0, maxOwners).flatMap(owner => [', ', describeOwner(owner)]).slice(1)
  return make('span', {}, ...shown, owners.length > maxOwners ? ` and ${number.format(owners.length - maxOwners)} more` : '')
}
