/* Charts of the last minutes. A line has a value for each second, the latest one last, and null for a second without one. */

// Width of the charts. It grows with the measured time, to five minutes.
let chartSeconds = 60

// Seconds before now at which the pointer is; null if it is on no chart.
let pointedAt = null

/* Number of values up to which a line marks the isolated ones with dots. */
const maxDots = 60

/* Returns the latest value of the minute that ended some seconds ago; null if it has none. */
const valueBefore = (values, seconds) => values.slice(0, Math.max(0, values.length - seconds)).slice(-60).findLast(v => v !== null) ?? null

/* `figure` is a label and a text in the place of the latest values. */
function chart(title, lines, { isLogarithmic = false, format, figure }) {
  const known = lines.flatMap(l => l.values).filter(v => v !== null)
  const steps = isLogarithmic ? decadesOf(known) : stepsUpTo(Math.max(2, ...known))
  const [low, high] = [steps[0], steps.at(-1)]
  const heightOf = value => 100 * (isLogarithmic ? Math.log(value / low) / Math.log(high / low) : value / high)
  const placeOf = value => `${100 - heightOf(value)}%`
  const pointer = `${100 * (1 - pointedAt / (chartSeconds - 1))}%`
  const shown = figure ? [figure]
    : lines.map(l => [l.name, valueBefore(l.values, pointedAt ?? 0)]).map(([name, value]) => [name, value === null ? '–' : format(value)])
  const text = shown.map(parts => parts.join(' ').trim()).join(', ')
  return make('section', {},
    make('div', { className: 'head' }, make('h2', {}, title),
      make('output', { className: 'right' }, ...shown.map(([name, value], i) =>
        make('span', { className: `line${i}` }, make('small', {}, name), value)))),
    draw('svg', { class: 'plot', role: 'img', 'aria-label': `${title}: ${text}` },
      ...steps.flatMap(step => [
        draw('line', { x2: '100%', y1: placeOf(step), y2: placeOf(step) }), draw('text', { x: -52, y: placeOf(step), dy: 4 }, format(step))]),
      draw('svg', { viewBox: `0 0 ${chartSeconds - 1} 100`, preserveAspectRatio: 'none' }, ...lines.flatMap(({ values }, i) => {
        // The line joins the seconds that have a value.
        const places = values.flatMap((value, second) =>
          value === null ? [] : [[chartSeconds - values.length + second, (100 - heightOf(value)).toFixed(1)]])
        if (places.length === 0)
          return []
        const points = places.join(' ')
        const dots = places.filter(([x], i) => places[i - 1]?.[0] !== x - 1 && places[i + 1]?.[0] !== x + 1)
        return [...(isLogarithmic ? [] : [draw('polygon', { points: `${places[0][0]},100 ${points} ${places.at(-1)[0]},100` })]),
          draw('polyline', { class: `line${i}`, points }),
          ...(places.length <= maxDots && isLogarithmic ? [draw('path', { class: `line${i}`, d: dots.map(place => `M${place}h0`).join('') })] : [])]
      })),
      ...(known.length === 0 ? [draw('text', { class: 'empty', x: '50%', y: '25%', dy: 4 }, 'No request has been measured yet.')] : []),
      ...(pointedAt === null ? [] : [draw('line', { class: 'pointer', x1: pointer, x2: pointer, y2: '100%' })])),
    make('div', { className: 'axis' }, make('span', {}, `${chartSeconds / 60} min ago`),
      make('span', {}, pointedAt ? `${Math.floor(pointedAt / 60)}:${String(pointedAt % 60).padStart(2, '0')} min ago` : ''),
      make('span', {}, 'now')))
}

/* Returns zero, half and all of the next round number. */
function stepsUpTo(highest) {
  if (highest < 10)
    return [0, 1, 2].map(i => i * Math.ceil(highest / 2))
  const unit = 10 ** Math.floor(Math.log10(highest))
  const top = unit * [1, 1.2, 1.6, 2, 3, 4, 5, 6, 8, 10].find(step => step * unit >= highest)
  return [0, top / 2, top]
}

/* Returns the powers of ten around the values. */
function decadesOf(values) {
  const [first, last] = values.length === 0 ? [-1, 1]
    : [Math.floor(Math.log10(Math.min(...values))), Math.ceil(Math.log10(Math.max(...values)))]
  return Array.from({ length: Math.max(1, last - first) + 1 }, (_, i) => 10 ** (first + i))
}

function pointAt(event) {
  const plot = event.target.closest('.plot')?.getBoundingClientRect()
  pointedAt = plot && event.type !== 'pointerleave'
    ? Math.round((chartSeconds - 1) * Math.min(1, Math.max(0, 1 - (event.clientX - plot.left) / plot.width))) : null
}
