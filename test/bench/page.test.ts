// The report is deterministic and shows which results have failed, and where the others come from.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { argumentsOf } from '../../bench/arguments.ts'
import { version } from '../../bench/machine.ts'
import { benchmarksReport } from '../../bench/report/page.ts'
import { type Run, readResults, type StoredResult } from '../../bench/results.ts'
import { scenario } from '../../bench/scenario.ts'
import { scenarios } from '../../bench/scenarios.ts'
import { rootDirectory } from '../repo/sources.ts'
import { benchmarksPage } from './report-text.ts'

const fake = (name: string) =>
  scenario<{ n: number }, { value: number }>({
    name,
    group: 'limits',
    title: `Title of ${name}`,
    params: { tiny: { n: 1 }, short: { n: 2 }, full: { n: 3 } },
    seconds: () => 1,
    run: async () => ({ value: 1 }),
    section: ({ value }, { n }) => ({
      body: `value ${value} of ${n}\n\n{plot:one}`,
      plots: [{ name: 'one', alt: 'a plot', svg: `<svg>${value}</svg>` }],
      comparisons: [
        {
          label: `Compared ${name}`,
          isLowerBetter: name === 'b',
          cases: [2, value, 0.5].map(each => ({ name: `case ${each}`, value: each })),
        },
      ],
      headlines: [{ label: name, value: String(value) }],
    }),
  })

const runAt = (begun: string, commit = 'abc'): Run => ({
  begun,
  command: 'npm run bench',
  commit,
  version: '1.0.0',
  machine: { cpu: '2 × x', memoryGb: 4, system: 'linux', node: 'v20', fileSystem: 'ext4' },
})
const early = runAt('2026-01-01T10:00:00.000Z', 'early')
const late = runAt('2026-02-01T10:00:00.000Z', 'late')

const measuredAt = (run: Run): NonNullable<StoredResult['measured']> => ({
  run,
  mode: 'short',
  seconds: 1,
  params: { n: 2 },
  result: { value: 42 },
})
const ok = (name: string, run: Run): [string, StoredResult] => [
  name,
  { scenario: name, outcome: { kind: 'ok' }, measured: measuredAt(run) },
]

const tooLong = (markdown: string): readonly string[] =>
  markdown.split('\n').filter(line => line.length > 120)

describe('the page', () => {
  it('is the same for the same results', () => {
    const make = () =>
      benchmarksPage([fake('a'), fake('b')], new Map([ok('a', early), ok('b', early)]))
    expect(make()).toEqual(make())
    expect(make().markdown).toContain('value 42 of 2')
    expect([...make().plots.keys()]).toEqual(['a-one.svg', 'b-one.svg'])
    expect(make().markdown).toContain('![a plot](a-one.svg)')
    expect(make().markdown).not.toContain('{plot:')
  })

  it('has one table with the worst and the best case of each comparison, and links to the sections', () => {
    const results = new Map([ok('a', early), ok('b', early)])
    const { markdown, files } = benchmarksReport([fake('a'), fake('b')], results)
    expect(markdown.split('\n').filter(line => /^[|[]/.test(line))).toEqual([
      '| comparison | worst | best |',
      '| --- | ---: | ---: |',
      '| [Compared a][a] | 0.5× (case 0.5) | 42.0× (case 42) |',
      '| [Compared b][b] | 42.0× (case 42) | 0.5× (case 0.5) |',
      '[a]: benchmarks/limits.md#title-of-a-a',
      '[b]: benchmarks/limits.md#title-of-b-b',
    ])
    expect(files.get('limits.md')).toContain('## Title of b (`b`)\n\nvalue 42 of 2')
  })

  it('names machine, Node, commit and command', () => {
    const { markdown } = benchmarksPage([fake('a')], new Map([ok('a', late)]))
    for (const words of ['2 × x', 'v20', 'late', '`npm run bench -- --only NAME`', '2026-02-01'])
      expect(markdown).toContain(words)
  })

  it('leaves out a scenario without a result', () => {
    const { markdown } = benchmarksPage([fake('a'), fake('b')], new Map([ok('a', late)]))
    expect(markdown).toContain('## Title of a')
    expect(markdown).not.toContain('Title of b')
  })

  it('lists the commit, date and differing machine details of each run', () => {
    const upgraded = { ...late, machine: { ...late.machine, node: 'v22' } }
    const results = new Map([ok('a', early), ok('b', upgraded), ok('c', early)])
    const { markdown } = benchmarksPage([fake('a'), fake('b'), fake('c')], results)
    expect(markdown).toContain(
      'Machine: 2 × x, 4 GB of memory, linux, ext4, Node v20. For `b`: Node v22.',
    )
    expect(markdown.replaceAll('\n', ' ')).toContain(
      'Build: Logloom 1.0.0, commit early, 2026-01-01, default sizes. For `b`: commit late, 2026-02-01.',
    )
  })

  it('shows why a scenario failed, along with its earlier figures', () => {
    const outcome = { kind: 'failed', reason: 'no\nroom', run: late } as const
    const results = new Map<string, StoredResult>([
      ['a', { scenario: 'a', outcome, measured: measuredAt(early) }],
      ['b', { scenario: 'b', outcome }],
    ])
    const { markdown } = benchmarksPage([fake('a'), fake('b')], results)
    expect(markdown.match(/\*\*Failed\*\* \(2026-02-01, late\): no room/g)).toHaveLength(2)
    expect(markdown).toContain('value 42')
  })

  it('omits a result in an incompatible format, and says so', () => {
    const [name, stored] = ok('a', late)
    const old: StoredResult = { ...stored, measured: { ...measuredAt(late), result: null } }
    const { markdown } = benchmarksPage(
      [fake('a'), fake('b')],
      new Map([[name, old], ok('b', late)]),
    )
    expect(markdown).toContain('**Not shown:**')
    expect(markdown).toContain('value 42')
  })

  it('warns about figures from a smoke test', () => {
    const measured = { ...measuredAt(late), mode: 'tiny' as const }
    const results = new Map<string, StoredResult>([
      ['a', { scenario: 'a', outcome: { kind: 'ok' }, measured }],
    ])
    expect(benchmarksPage([fake('a')], results).markdown).toContain('these figures are meaningless')
  })

  it('can be generated without results', () => {
    const { markdown, plots } = benchmarksPage(scenarios, new Map())
    expect(markdown).toContain('Nothing has been measured yet')
    expect(plots.size).toBe(0)
  })
})

describe('docs/internals/benchmarks.md', () => {
  const docs = join(rootDirectory, 'docs/internals')
  const { markdown, files } = benchmarksReport(
    scenarios,
    readResults(join(rootDirectory, 'bench/results')),
  )

  it('matches bench/results (regenerate it with `npm run bench -- --page`)', () => {
    expect(readFileSync(join(docs, 'benchmarks.md'), 'utf8')).toBe(markdown)
  })

  it('has each figure that the README quotes, on the page that it links to, and its version', () => {
    const readme = readFileSync(join(rootDirectory, 'README.md'), 'utf8')
    const [intro = '', ...items] = (/^## Figures$([^]*?)^## /m.exec(readme)?.[1] ?? '').split(
      '\n- ',
    )
    const [, quoted] = /Logloom (\d[\d.]*\d\+?)/.exec(intro) ?? []
    expect(items.length).toBeGreaterThan(0)
    for (const item of items) {
      const page = files.get(/benchmarks\/([\w-]+\.md)/.exec(item)?.[1] ?? '') ?? ''
      const figures = item.match(/\d[\d.]*(?=×|\sm?s\b)/g) ?? []
      expect(figures.length).toBeGreaterThan(0)
      expect(figures.filter(each => !page.split(/[\s×]/).includes(each))).toEqual([])
      expect(page.replaceAll('\n', ' ')).toContain(`Logloom ${quoted},`)
    }
  })

  it('has no line of more than 120 characters', () => {
    const pages = [...files].flatMap(([name, text]) => (name.endsWith('.md') ? text : []))
    expect([markdown, ...pages].flatMap(tooLong)).toEqual([])
  })

  it('has its pages and plots, and no others', () => {
    const directory = join(docs, 'benchmarks')
    expect(readdirSync(directory).sort()).toEqual([...files.keys()].sort())
    for (const [name, text] of files) expect(readFileSync(join(directory, name), 'utf8')).toBe(text)
  })
})

describe('scenarios', () => {
  it('have unique names', () => {
    expect(new Set(scenarios.map(s => s.name)).size).toBe(scenarios.length)
  })

  it('each have a published result, and each result has a scenario', () => {
    const stored = [...readResults(join(rootDirectory, 'bench/results')).values()]
    const published = stored.filter(
      ({ measured }) => measured !== undefined && measured.mode !== 'tiny',
    )
    expect(published.map(each => each.scenario).sort()).toEqual(scenarios.map(s => s.name).sort())
  })

  it('were all measured with this version, once it is a release', () => {
    const stored = [...readResults(join(rootDirectory, 'bench/results')).values()]
    const others = stored.filter(({ measured }) => measured?.run.version !== version())
    expect(version().endsWith('+') ? [] : others.map(each => each.scenario)).toEqual([])
  })

  it('measure every figure at least five times, and take about an hour by default', () => {
    for (const { params } of scenarios)
      for (const mode of ['short', 'full'] as const) {
        const { rounds } = params[mode] as { rounds?: number }
        if (rounds !== undefined) expect(rounds).toBeGreaterThanOrEqual(5)
      }
    const { chosen } = argumentsOf([], scenarios)
    expect(chosen.reduce((sum, s) => sum + s.seconds(s.params.short), 0)).toBeLessThan(65 * 60)
  })
})
