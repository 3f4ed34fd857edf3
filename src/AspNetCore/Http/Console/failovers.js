/* Changes of leaders: how long a group accepted no writes, and why. */

const phases = [['Detection', 'detectionMs'], ['Election', 'electionMs'], ['First commit', 'commitMs']]

const causes = {
  transfer: 'planned', connection: 'connection lost', heartbeat: 'no heartbeats', quorum: 'no quorum', resignation: 'gave it up',
  election: 'other election',
}

function showFailovers(failovers) {
  $('failovers').querySelector('p').hidden = failovers.length > 0
  // The longest one fills the column.
  const longest = Math.max(0.001, ...failovers.map(f => f.gapMs))
  // The duration comes early, so that a narrow window shows it.
  fill($('failovers').querySelector('table'),
    ['Time (UTC)', '#Without commits', '', 'Group', 'Leader', 'Cause', ...phases.map(([name]) => `#${name}`)],
    failovers.map(f => [
      stamp(f.time), make('b', {}, duration(f.gapMs)), barOf(f, longest), String(f.group),
      !f.oldLeader || f.oldLeader === f.newLeader ? f.newLeader : `${f.oldLeader} → ${f.newLeader}`, causes[f.cause] ?? f.cause,
      ...phases.map(([, field]) => duration(f[field]))]))
}

function barOf(failover, longest) {
  let x = 0
  return draw('svg', { class: 'bar', 'aria-hidden': 'true' }, ...phases.map(([, field], i) => {
    const width = 100 * failover[field] / longest
    x += width
    return draw('rect', { class: `phase${i}`, x: `${x - width}%`, width: `${width}%`, height: '100%' })
  }))
}
