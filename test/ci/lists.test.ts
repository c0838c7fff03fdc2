// Each test file and program is in exactly one of the two lists.

import { expect, it } from 'vitest'
import { programs as kafkaPrograms } from '../compatibility/kafka/programs.ts'
import { events } from '../compatibility/recovery/events.ts'
import { acceptedDifferences } from '../compatibility/upgrade/programs/accepted-differences.ts'
import { suites } from '../compatibility/zookeeper/suites.ts'
import { codeOf, importsOf, sourceFiles } from '../repo/sources.ts'
import { fullList } from './full-list.ts'
import { divideTestFiles } from './quick-list.ts'
import { runList } from './run-list.ts'
import { recoveries } from './stage.ts'

const namedStages = [...Object.entries(runList), ...Object.entries(fullList(1))]
const stages = namedStages.map(([, stage]) => stage)
const sources = sourceFiles('test')
const tests = sources.filter(file => file.endsWith('.test.ts'))

/** Programs whose checks a test file calls, by that file. `npm run test:soak` has longer runs of them. */
const calledByTests: Readonly<Record<string, string>> = {
  'chaos/acceptance/acceptance': `add-partitions bounded groups-load jobs-chaos kafka-chaos kafka-pipelines kill-nine
    queue-chaos real-input retention-load`,
  'chaos/acceptance/zookeeper-chaos': 'zookeeper-chaos',
  'chaos/event-loop/commands': 'measure',
  'chaos/reliability/authentication': 'authentication',
  'chaos/reliability/hostile-frames': 'hostile-frames hostile-kafka',
  'chaos/reliability/load': 'fairness idle-sockets overload sigterm stalled-consumers',
  'chaos/reliability/supply-chain': 'supply-chain',
}

/** These read their arguments, but have no checks of their own to list. */
const tools = [
  // Runners, and parsers of options.
  /(^|\/)((ci|upgrade\/programs)\/main|fuzz\/run|reliability\/(soak|suite)|acceptance\/options)$/,
  // Child processes of other tests.
  /\/(broker\/cli\/one-file|broker\/cluster\/echo-node|reliability\/bystander|kafka\/compare\/run)$/,
  /\/recovery\/kafka\/kafkajs-driver$/,
  // Writers of fixtures and pictures.
  /\/(upgrade\/write-.*|browser\/screenshots)$/,
]

it('lists each test file once', () => {
  const { quick } = divideTestFiles()
  const listed = stages.flatMap(({ files = [], script }) =>
    script === 'test' ? [...quick, ...files] : files,
  )
  expect(listed.sort()).toEqual(tests.toSorted())
})

it('lists each program in one stage, or calls it from a test file', () => {
  const imports = importsOf('test')
  const called = Object.entries(calledByTests).flatMap(([test, names]) =>
    names.split(/\s+/).map(name => {
      const module = test.replace(/[^/]+$/, name)
      const targets = imports.filter(({ file }) => file === `test/${test}.long.test.ts`)
      expect(targets.map(({ target }) => target)).toContain(`test/${module}.ts`)
      return module
    }),
  )
  // The later parts of a numbered series differ from the first only in their seeds. The short
  // form of the overload test repeats some cases of the whole.
  const listed = namedStages
    .filter(([name]) => !/-[2-9]$/.test(name))
    .flatMap(([, { programs = [] }]) => [
      ...new Set(
        programs
          .filter(args => args.join(' ') !== 'chaos/overload/main --short')
          .map(([module]) => module),
      ),
    ])
  const found = sources
    .filter(
      file => !tests.includes(file) && /process\.argv|parseArgs\(|suiteMain\(/.test(codeOf(file)),
    )
    .map(file => file.slice('test/'.length, -'.ts'.length))
    .filter(module => !tools.some(tool => tool.test(module)))
  // The next tests cover these by their suites and events.
  const isWhole = (module: string): boolean =>
    !/^compatibility\/((kafka|zookeeper)\/run|recovery\/main)$/.test(module)
  expect([...listed, ...called].filter(isWhole).sort()).toEqual(found.filter(isWhole).sort())
})

it.each([
  ['compatibility/kafka/run', Object.keys(kafkaPrograms)],
  ['compatibility/zookeeper/run', Object.keys(suites)],
])('lists each suite of %s once, or each of its shards', (runner, names) => {
  const runs = stages
    .flatMap(({ programs = [] }) => programs)
    .filter(([module]) => module === runner)
  for (const name of names) {
    const shards = runs
      .filter(args => args.includes(name))
      .map(args => args.find(arg => arg.startsWith('--shard=')) ?? '--shard=1/1')
    expect(shards, name).not.toEqual([])
    expect(shards, name).toEqual(shards.map((_, i) => `--shard=${i + 1}/${shards.length}`))
  }
})

it('lists each event of the recovery test once for each number of nodes', () => {
  const listed = stages
    .flatMap(({ programs = [] }) => programs)
    .filter(([module]) => module === 'compatibility/recovery/main')
  const all = events.flatMap(({ name, sizes }) => sizes.flatMap(size => recoveries(size, name)))
  expect(listed.map(String).sort()).toEqual(all.map(String).sort())
})

it('runs the guard once for each release that has a list of accepted differences', () => {
  const guarded = stages.flatMap(({ guard }) => guard ?? [])
  expect(guarded.sort()).toEqual(Object.keys(acceptedDifferences).sort())
  expect(guarded).toEqual(
    expect.arrayContaining([
      '0.9.1',
      'level 23',
      '0.15.0',
      '0.16.0',
      '0.17.0',
      '0.18.0',
      '0.19.0',
      '0.20.0',
      '0.21.0',
      '0.22.0',
      '0.23.0',
    ]),
  )
})

it('retries no test', () => {
  const files = [...tests, 'vitest.config.ts', 'vitest.quick.config.ts', 'vitest.all.config.ts']
  // A property of an object: server-sent events have a field of that name too.
  expect(files.filter(file => /[{,]\s*retry: \d/.test(codeOf(file)))).toEqual([])
})
