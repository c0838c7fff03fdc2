// Catching up costs what a hook shows, not what it has missed.

import { describe, expect, it } from 'vitest'
import { useRecords, useRows } from '../../../../client/react/index.ts'
import { type Page, simulatePage } from './page.ts'

const valueOf = (i: number): string => String(i).padEnd(100, '.')
const range = (from: number, to: number): number[] =>
  Array.from({ length: to - from }, (_, i) => from + i)

/** Writes the values `[from, to)` with 50 keys. The last 5000 are in batches of `lastSize`. */
async function write({ backend }: Page, from: number, to: number, lastSize = 50): Promise<void> {
  const producer = backend.producer()
  for (let next = from; next < to; ) {
    const values = range(next, next + Math.min(to - next > 6000 ? 1000 : lastSize, to - next))
    await producer.sendBatch(
      values.map(i => ({ topic: 't', key: `k${i % 50}`, value: valueOf(i) })),
    )
    next += values.length
  }
}

/** Runs `meanwhile` during an outage. @returns the bytes that the broker sends until `isShown` */
async function catchUpBytes(
  page: Page,
  fault: 'reset' | 'stall',
  meanwhile: () => Promise<void>,
  isShown: () => boolean,
): Promise<number> {
  const { network, process, simulation } = page
  const before = network.bytesToClient
  if (fault === 'reset') process.resetConnections()
  await simulation.sleep(100)
  process.stall(8000)
  await meanwhile()
  await simulation.until('the hook has caught up', 30_000, isShown)
  await simulation.sleep(10_000)
  return network.bytesToClient - before
}

describe.each([
  ['reset', 100_000, 10_000],
  // The broker fills the credit window, since it does not know of the stall.
  ['stall', 5000, 100_000],
] as const)('after a %s with %i missed writes', (fault, missed, bytesMax) => {
  it(`useRecords downloads at most ${bytesMax} bytes`, () =>
    simulatePage(1, async page => {
      await write(page, 0, 50)
      const result = page.render(() => useRecords('t', { last: 50 }))
      const shows = (end: number) => (): boolean =>
        result()
          .records.map(({ value }) => value)
          .join() ===
        range(end - 50, end)
          .map(valueOf)
          .join()
      await page.simulation.until('it has loaded', 5000, shows(50))
      const bytes = await catchUpBytes(page, fault, () => write(page, 50, missed), shows(missed))
      expect(bytes).toBeLessThan(bytesMax)
      expect(result()).toMatchObject({ gaps: [], hasOlder: true, error: undefined })
      result().loadOlder()
      await page.simulation.until('it has older records', 5000, () => result().records.length > 50)
      expect(result().records.map(({ offset }) => offset)).toEqual(range(missed - 100, missed))
    }))

  it(`useRows downloads at most ${bytesMax} bytes`, () =>
    simulatePage(1, async page => {
      await page.backend.admin().createTable('t')
      await page.backend.table('t').put('unchanged', '')
      await write(page, 0, 50)
      const result = page.render(() => useRows('t'))
      const shows = (end: number) => (): boolean =>
        range(end - 50, end).every(i => result().rows.some(({ value }) => value === valueOf(i)))
      await page.simulation.until('it has loaded', 5000, shows(50))
      const unchanged = result().rows.at(-1)
      const bytes = await catchUpBytes(page, fault, () => write(page, 50, missed), shows(missed))
      expect(bytes).toBeLessThan(bytesMax)
      expect(result().rows).toHaveLength(51)
      expect(result().rows.at(-1)).toBe(unchanged)
    }))
})

it.each([
  ['useRecords', () => useRecords('t', { last: 1000 }).records],
  ['useRows', () => useRows('t').rows],
])('%s downloads only what it has missed after a short outage', (_, useHook) =>
  simulatePage(1, async page => {
    await page.backend.admin().createTable('t')
    const table = page.backend.table('t')
    for (let i = 0; i < 100; i++) await table.put(`k${i}`, 'x'.repeat(1000))
    const result = page.render<readonly unknown[]>(useHook)
    await page.simulation.until('it has loaded', 10_000, () => result().length === 100)
    const put = async (): Promise<void> => void (await table.put('new', ''))
    expect(await catchUpBytes(page, 'reset', put, () => result().length === 101)).toBeLessThan(2000)
  }),
)

it.each([{}, { key: 'k49' }])(
  'useRecords with %j downloads only its part of large batches',
  filter =>
    simulatePage(1, async page => {
      await write(page, 0, 50)
      const result = page.render(() => useRecords('t', { ...filter, last: 20 }))
      const shows = (last: number) => (): boolean =>
        result().records.at(-1)?.value === valueOf(last)
      await page.simulation.until('it has loaded', 5000, shows(49))
      const missed = (): Promise<void> => write(page, 50, 20_000, 1000)
      expect(await catchUpBytes(page, 'reset', missed, shows(19_999))).toBeLessThan(8000)
      const before = page.network.bytesToClient
      result().loadOlder()
      await page.simulation.until(
        'it has older records',
        5000,
        () => result().records.length === 40,
      )
      expect(page.network.bytesToClient - before).toBeLessThan(8000)
      const step = 'key' in filter ? 50 : 1
      expect(result().records.map(({ offset }) => offset)).toEqual(
        range(-39, 1).map(i => 19_999 + i * step),
      )
    }),
)

it('a read until the end downloads nothing beyond it after a reconnect', () =>
  simulatePage(1, async page => {
    await page.backend.producer().send('t', { value: 'x'.repeat(100_000) })
    const reader = (await page.connect()).read('t', { from: 'beginning', until: 'end' })
    await reader.opened()
    page.process.severConnections()
    await page.simulation.sleep(100)
    page.process.stall(45_000)
    await page.simulation.sleep(42_000)
    await write(page, 0, 5000)
    const before = page.network.bytesToClient
    for await (const _ of reader) expect(page.network.bytesToClient - before).toBeLessThan(110_000)
    expect.assertions(1)
  }))
