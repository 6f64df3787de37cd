import 'uplot/dist/uPlot.min.css'
import { useComputedColorScheme } from '@mantine/core'
import { useEffect, useMemo, useRef } from 'react'
import uPlot from 'uplot'

export type Line = { name: string; values: (number | null)[]; color: [light: string, dark: string]; fill?: boolean }

const height = 110
const powers = Array.from({ length: 50 }, (_, i) => 2 ** i) // tick intervals for an axis in bytes
const day = new Intl.DateTimeFormat(undefined, { month: 'short', day: 'numeric' })
const clock = new Intl.DateTimeFormat(undefined, { hour: '2-digit', minute: '2-digit' })

/** Returns the labels of the time axis. Ticks in the same minute or day share one label. */
function times(ticks: number[], span: number) {
  const all = ticks.map((v) => (span > 2 * 86400 ? day : clock).format(v * 1000))
  return all.map((t, i) => (t === all[i - 1] ? null : t))
}

/**
 * A time series chart. The legend shows the latest values, also for screen readers, or the values
 * under the pointer.
 */
export function Chart({ title, at, lines, show, binary }: { title: string; at: number[]; lines: Line[]; show: (v: number) => string; binary?: boolean }) {
  const frame = useRef<HTMLDivElement>(null)
  const plot = useRef<uPlot>(null)
  const dark = useComputedColorScheme('light') === 'dark'
  const data = useMemo(() => [at, ...lines.map((l) => l.values)] as uPlot.AlignedData, [at, lines])
  const now = useRef(data)
  now.current = data

  useEffect(() => {
    const box = frame.current!
    const color = (l: Line) => l.color[dark ? 1 : 0]
    const text = dark ? '#a3a8b0' : '#59606a'
    const axis: uPlot.Axis = { stroke: text, font: '11px system-ui, sans-serif', grid: { stroke: dark ? '#2d3037' : '#eceae6', width: 1 }, ticks: { show: false } }
    const chart = new uPlot(
      {
        width: box.clientWidth,
        height,
        padding: [8, 22, 0, 0],
        legend: { show: false },
        cursor: { points: { size: 6 }, y: false, drag: { x: false, y: false } },
        scales: { y: { range: (_u, _min, max) => [0, max > 0 ? max * 1.1 : 1] } },
        axes: [{ ...axis, grid: { show: false }, space: 60, size: 26, values: (u, ticks) => times(ticks, u.scales.x.max! - u.scales.x.min!) }, { ...axis, size: 66, space: 34, incrs: binary ? powers : undefined, values: (_u, ticks) => ticks.map((v) => show(v)) }],
        series: [{}, ...lines.map((l) => ({ label: l.name, stroke: color(l), width: 1.6, fill: l.fill ? color(l) + '1f' : undefined, points: { show: false } }))],
        hooks: {
          setCursor: [
            (u) => {
              const i = u.cursor.idx
              box.querySelectorAll('output').forEach((o, n) => {
                const v = (u.data[n + 1] as (number | null)[])[i ?? u.data[0].length - 1]
                o.textContent = v === null || v === undefined ? '–' : show(v)
              })
            },
          ],
        },
      },
      now.current,
      box.querySelector<HTMLElement>('.o-plot')!,
    )
    plot.current = chart
    const observer = new ResizeObserver(() => chart.setSize({ width: box.clientWidth, height }))
    observer.observe(box)
    return () => {
      observer.disconnect()
      chart.destroy()
      plot.current = null
    }
  }, [dark, show, binary, lines.length])

  useEffect(() => plot.current?.setData(data), [data])

  return (
    <div ref={frame} role="group" aria-label={title}>
      <div className="o-legend">
        <strong>{title}</strong>
        {lines.map((l) => {
          const last = l.values.at(-1)
          return (
            <span key={l.name}>
              <i style={{ background: l.color[dark ? 1 : 0] }} /> {l.name} <output>{last === null || last === undefined ? '–' : show(last)}</output>
            </span>
          )
        })}
      </div>
      <div className="o-plot" aria-hidden />
    </div>
  )
}
