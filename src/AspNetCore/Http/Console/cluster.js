/* The cluster: one event a second. */

/* Milliseconds without an event after which the node counts as lost, also if the connection still stands. */
const patience = 5000

/* Milliseconds between two events of a hidden tab, for its title. The nodes stop measuring latency 5 s after the last one. */
const hiddenInterval = 3000

// The latest event.
let latest = null

const versionOf = status => status.cluster.nodes.find(n => n.id === status.node)?.version

function showSummary({ summary, load, node, cluster }) {
  $('node').textContent = [node, versionOf(latest)?.split('+')[0]].filter(Boolean).join(' · ')
  const rate = rateOf(load)
  const [p50, p99] = [load.p50Ms, load.p99Ms].map(values => valueBefore(values, 0))
  const gone = cluster.nodes.filter(n => !n.alive && n.disconnectedAt).slice(0, 2)
    .flatMap(n => [`${n.id} has been gone for `, make('b', {}, distance(n.disconnectedAt)), '. '])
  showState(summary.isServing ? summary.problems.length === 0 ? 'good' : 'impaired' : 'bad', summary.headline,
    ...gone, `${summary.nodes} `, make('br'), load.connections ? `${plural(load.connections, 'Redis client')}, ` : '',
    make('b', {}, number.format(rate.count)), `${rate.count === 1 ? ' request' : ' requests'}${rate.isLow ? ' in the last minute' : '/s'}`,
    ...(p99 === null ? [] : [', p50 ', make('b', {}, duration(p50)), ', p99 ', make('b', {}, duration(p99))]), '.',
    ...(summary.backups ? [make('br'), summary.backups] : []))
  const problems = summary.problems.map(p => make('div', { className: 'problem' }, ...describeProblem(p)))
  const rest = problems.splice(5)
  if (rest.length)
    problems.push(make('details', {}, make('summary', {}, plural(rest.length, 'more problem')), ...rest))
  show($('problems'), ...problems)
}

/* Steps that cannot be taken back stand behind their question. */
const describeProblem = ({ text, command, question, answers }) => [
  make('span', {}, ...emphasize(text)), ...(command ? [make('code', {}, command)] : []),
  ...(question ? [make('details', {}, make('summary', {}, question), ...answers.map(a => make('div', {}, ...describeProblem(a))))] : [])]

/* The first of several sentences is the one to read in a hurry. */
function emphasize(text) {
  const end = text.indexOf('. ') + 1
  return end ? [make('b', {}, ...keepFlagsWhole(text.slice(0, end))), text.slice(end)] : [text]
}

/* A narrow window must not break a line behind the hyphens of a flag. */
const keepFlagsWhole = text => text.split(/(--[a-z-]+)/).map((part, i) => i % 2 ? make('span', { className: 'flag' }, part) : part)

/* Returns the requests of the last second, or of the last minute if they are fewer than one a second. */
function rateOf({ requestsPerSecond }) {
  const lastMinute = requestsPerSecond.slice(-60)
  const sum = lastMinute.reduce((all, count) => all + count, 0)
  return sum < 60 && lastMinute.length === 60 ? { count: sum, isLow: true } : { count: lastMinute.at(-1) ?? 0, isLow: false }
}

/* The first sentences. */
function showState(health, headline, ...sentence) {
  document.body.className = health
  showTitle()
  show($('summary'), make('h1', { 'aria-live': 'polite' }, headline), make('p', {}, ...sentence))
}

function stateOf(group, node) {
  if (!node.alive)
    return ['away', 'not connected']
  if (group.leader === node.id)
    return ['leader', 'leader']
  if (group.learners.includes(node.id))
    return ['learner', 'learner, without a vote']
  return ['follower', 'follower']
}

function showReplicas({ cluster, load }) {
  const groups = [...(cluster.meta ? [cluster.meta] : []), ...cluster.groups]
  $('replicas').className = groups.length > 24 ? 'many' : ''
  show($('replicas'), ...cluster.nodes.flatMap(node => {
    const cells = groups.map(group => {
      if (!group.voters.includes(node.id) && !group.learners.includes(node.id))
        return make('span', { className: 'cell' })
      const [name, text] = stateOf(group, node)
      const title = `Group ${group.id}${group === cluster.meta ? ' (catalogue)' : ''} on ${node.id}: ${text}, term ${number.format(group.term)}`
      return make('span', { className: `cell ${name}`, title, role: 'img', 'aria-label': title }, String(group.id))
    })
    const leads = groups.filter(g => g.leader === node.id).length
    const resources = node.alive ? load.resources?.[node.id] : null
    return [
      make('div', { className: node.alive ? 'node' : 'node away', title: node.address }, make('b', {}, node.id),
        node.zone ? make('small', {}, `zone ${node.zone}`) : '',
        make('small', {}, node.alive ? `leads ${leads}` : node.disconnectedAt ? `gone for ${distance(node.disconnectedAt)}` : 'not connected')),
      make('div', { className: 'cells' }, ...cells),
      make('div', { className: 'usage' }, ...(node.alive ? describeUsage(load.requestsOfNodes?.[node.id], resources) : [])),
      make('div', { className: 'resources' }, ...describeFree('disk', resources?.disk), ...describeFree('memory', resources?.memory))]
  }))
}

function describeUsage(requests, resources) {
  if (requests === undefined)
    return []
  const title = 'Processor time of the process, in percent of one core, and its memory'
  return [make('div', {}, make('b', {}, number.format(requests)), requests === 1 ? ' request/s' : ' requests/s'),
    resources?.processBytes ? make('div', { title }, `CPU ${resources.cpuPercent} % · ${size(resources.processBytes)}`) : '']
}

function describeFree(name, capacity) {
  if (!capacity?.totalBytes)
    return []
  const [share, title] = [1 - capacity.freeBytes / capacity.totalBytes, `of ${size(capacity.totalBytes)}`]
  return [make('span', { className: 'soft' }, name), make('meter', { max: 1, high: .9, optimum: 0, value: share.toFixed(2), title }),
    make('span', { title }, `${size(capacity.freeBytes)} free`)]
}

function showCharts({ load, cluster }) {
  chartSeconds = 60 * Math.ceil(Math.max(1, load.requestsPerSecond.length, load.p99Ms.length) / 60)
  const isWhole = cluster.nodes.every(n => !n.alive || load.nodes.includes(n.id))
  const of = isWhole ? '' : ` at ${load.nodes.join(', ')}`
  const rate = rateOf(load)
  const figure = rate.isLow && pointedAt === null ? ['sum of 1 min', number.format(rate.count)] : null
  show($('charts'),
    chart(`Requests per second${of}`, [{ name: '', values: load.requestsPerSecond }], { format: number.format, figure }),
    chart(`Latency${of}`, [{ name: 'p50', values: load.p50Ms }, { name: 'p99', values: load.p99Ms }], { isLogarithmic: true, format: duration }))
}

function used(value, limit, text, high = .9) {
  if (!limit)
    return text(value)
  const meter = make('meter', { max: 1, high, optimum: 0, title: `${Math.floor(100 * value / limit)} % of ${text(limit)}` })
  meter.value = value / limit
  return make('span', {}, meter, text(value), make('span', { className: 'soft' }, ` of ${text(limit)}`))
}

function showDetails({ details }) {
  if (!details)
    return
  showFailovers(details.failovers)
  $('doubt').hidden = details.inDoubt.length === 0
  $('doubt-more').textContent = details.inDoubtCount > details.inDoubt.length ? `the oldest of ${number.format(details.inDoubtCount)}` : ''
  fill($('doubt').querySelector('table'), ['Transaction', '#Age', 'Holds keys in', 'Find out more'], details.inDoubt.map(t => [
    t.id, distance(t.since), `${t.groups.length === 1 ? 'group' : 'groups'} ${t.groups.join(', ')}`, make('code', {}, `raftkv txn show ${t.id}`)]))
  $('moves').hidden = details.moves.length === 0
  $('moves-more').textContent = details.hasMoreMoves ? `the first ${details.moves.length}` : ''
  fill($('moves').querySelector('table'), ['Tenant', '#Partition', '#From group', '#To group', '#Sent'], details.moves.map(m => [
    m.tenant, String(m.partition), String(m.from), m.halves.length ? m.halves.join(' and ') : String(m.to),
    used(Math.min(m.sent, m.bytes), m.bytes, size, 1)]))
  refreshEmptyList(details.tenants)
}

function showBalancing({ cluster: { balancing } }) {
  $('balancing').hidden = !balancing
  if (!balancing)
    return
  $('balancing-wait').textContent = balancing.wait ? `waiting: ${balancing.wait}` : ''
  $('balancing').querySelector('.scroll').hidden = balancing.actions.length === 0
  fill($('balancing').querySelector('table'), ['#Age', 'What and why'], balancing.actions.map(a => [distance(a.time), a.text]))
}

function showLive(status) {
  // Another version of the node has another page. Text that is not saved yet comes first.
  if (latest && versionOf(latest) !== versionOf(status) && !isEdited())
    location.reload()
  latest = status
  status.cluster.nodes.sort((a, b) => (a.zone ?? '').localeCompare(b.zone ?? '', 'en') || a.id.localeCompare(b.id, 'en', { numeric: true }))
  clockAhead = new Date(status.time) - Date.now()
  setConnection('live', 'live')
  $('cluster').hidden = false
  $('cluster').className = ''
  showSummary(status)
  showReplicas(status)
  showCharts(status)
  showBusiestTenants(status)
  showBalancing(status)
  showDetails(status)
}

function setConnection(text, name) {
  $('state').textContent = text
  $('state').className = name
}

/* Shows that there are no events, with the node's reason if it has answered. */
function showLoss(reason) {
  setConnection('no connection', 'lost')
  $('cluster').className = 'stale'
  // The advice for other problems is as old as the last event.
  show($('problems'))
  const node = latest ? `Node ${latest.node}` : 'The node'
  const hasOthers = latest?.cluster.nodes.some(n => n.alive && n.id !== latest.node)
  showState('bad', reason ? `${node} refuses to show its state.` : `${node} does not answer.`,
    latest ? `This page shows its state of ${timeOf(latest.time)} UTC, ${distance(latest.time)} ago. ` : '',
    reason ?? `Start it again, or check the network.${hasOthers ? ' The other nodes may still serve.' : ''}`)
}

async function follow() {
  for (let [reason, isNew] = ['', true]; ;) {
    try {
      if (isNew)
        await readRights(AbortSignal.timeout(patience))
      if (!isAdministrator()) {
        await followTenant()
        continue
      }
      let count = 0
      for await (const { data } of events('v1/live', { silence: patience })) {
        showLive(JSON.parse(data))
        if (isNew)
          startBrowser()
        isNew = false
        count++
      }
      // An application ends each stream after a while, to check the login again. A stopping node sends one event at most.
      if (count > 1)
        continue
      showLoss()
    } catch (error) {
      if (error === released) {
        if (document.hidden)
          await pauseWhileHidden(hiddenInterval)
        continue
      }
      if (!isNew && hasLoginEnded(error))
        return location.reload()
      if (error.status === 401) {
        await askForToken(reason)
        reason = 'The node does not accept this token.'
        isNew = true
        continue
      }
      showLoss(error.status && error.message)
    }
    isNew = true
    await pause(1000)
  }
}

$('charts').onpointermove = $('charts').onpointerleave = event => {
  pointAt(event)
  showCharts(latest)
}
