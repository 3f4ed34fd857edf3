/* Rights of the page's user, and for administrators the tokens and latest actions. The node checks all rights itself. */

// The answer of /v1/access; null until the node has accepted the token.
let rights = null

const isAdministrator = () => rights?.role === 'administrator'
const canWrite = () => isAdministrator() || rights?.role === 'read-write'

/* A user with a name and no token had the login of an application. After its end, loading the page leads to the next login. */
const hasLoginEnded = error => [401, 403].includes(error.status) && typeof rights?.name === 'string' && !token

async function readRights(signal) {
  rights = await (await send('v1/access', { signal })).json()
  show($('role'), ...(rights.name === null ? [] : [quote(rights.name), ` · ${rights.role}`]))
  $('new').hidden = $('save').hidden = $('delete').hidden = !canWrite()
  filter.tenant.readOnly = !isAdministrator()
  if (rights.tenant && filter.tenant.value !== rights.tenant) {
    filter.tenant.value = rights.tenant
    $('browse').hidden = true
  }
}

/* Shows the keys of a tenant to the owner of its token, until the token ends. */
async function followTenant() {
  $('cluster').hidden = true
  setConnection('', '')
  if (rights.role === 'metrics') {
    $('browse').hidden = true
    showState('good', 'This token opens the metrics only.', 'They are at ', make('code', {}, new URL('metrics', location).pathname), '.')
  } else {
    showState('good', `Tenant ${rights.tenant}`, canWrite() ? '' : 'This token can only read.')
    startBrowser()
  }
  while (!isAdministrator()) {
    await pause(patience)
    await readRights(AbortSignal.timeout(patience))
  }
}

async function followAccess() {
  for (; ; await pause(isAdministrator() ? 10000 : 500)) {
    if (document.hidden || !isAdministrator())
      continue
    try {
      const [tokens, audit] = await Promise.all(['v1/tokens', 'v1/audit?limit=10'].map(async path => (await send(path)).json()))
      showTokens(tokens)
      showAudit(audit.entries)
    } catch (error) {
      if (hasLoginEnded(error))
        location.reload()
      // The first sentence of the page shows other reasons.
    }
  }
}

function showTokens(tokens) {
  $('tokens').hidden = tokens.length === 0
  fill($('tokens').querySelector('table'), ['Name', 'Role', 'Tenant', 'Expires'], tokens.map(t => [
    quote(t.name), t.role, t.tenant ?? '', t.hasExpired ? 'expired' : t.expiresAt ? `in ${distance(t.expiresAt)}` : 'never']))
}

function showAudit(entries) {
  $('audit').hidden = entries.length === 0
  fill($('audit').querySelector('table'), ['Time (UTC)', 'Who', 'Action', 'Request', 'Outcome'], entries.map(e => [
    stamp(e.time), quote(e.who), e.action, quote(e.detail), quote(e.outcome ?? 'unknown')]))
}
