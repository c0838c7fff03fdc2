// The three ways to run sequences. Each prints its findings, and resolves with whether it has passed.

import { forEachConcurrent } from '../../../../wire/async/map-concurrent.ts'
import { prepareKafka } from './barriers.ts'
import { generate } from './generate.ts'
import { plantedFaults } from './planted-faults.ts'
import { type Brokers, type Failure, runSequence } from './sequence.ts'
import { shrink, signatureOf } from './shrink.ts'
import { Statistics } from './statistics.ts'
import type { Step } from './step.ts'

export interface SeedRange {
  readonly from: number
  readonly count: number
  readonly concurrency: number
}

/** From this many seeds on, each operation must have succeeded. */
const longRunSeeds = 100
/** A planted fault must be found within this many seeds. */
const plantedSeedsMax = 200

export async function runSeeds(brokers: Brokers, range: SeedRange): Promise<boolean> {
  await prepareKafka(brokers.kafka)
  const statistics = new Statistics()
  const failures = new Map<string, { readonly seed: number; readonly failure: Failure }[]>()
  const seeds = Array.from({ length: range.count }, (_, i) => range.from + i)
  await forEachConcurrent(seeds, range.concurrency, async seed => {
    const failure = await runSequence(brokers, generate(seed), { statistics })
    if (seed % 100 === 0) console.log(`seed ${seed} has run`)
    if (failure === undefined) return
    const signature = signatureOf(failure)
    console.log(`seed ${seed} differs: ${signature}`)
    failures.set(signature, [...(failures.get(signature) ?? []), { seed, failure }])
  })
  await forEachConcurrent([...failures], range.concurrency, async ([signature, found]) => {
    const [shortest] = found.toSorted((a, b) => a.failure.steps.length - b.failure.steps.length)
    if (shortest === undefined) return
    const shrunk = await shrink(shortest.failure, steps => runSequence(brokers, steps))
    console.log(`DIFFERENCE ${signature}, with seeds ${found.map(({ seed }) => seed).join(' ')}`)
    printFailure(shrunk)
  })
  const problems = statistics.findLackOfProgress(range.count >= longRunSeeds)
  for (const problem of problems) console.log(`TOO LITTLE PROGRESS: ${problem}`)
  console.log(`${statistics.report().join('\n')}, ${failures.size} unexpected differences`)
  return failures.size + problems.length === 0
}

/** Also prints Kafka's result of each step. */
export async function replay(brokers: Brokers, steps: readonly Step[]): Promise<boolean> {
  await prepareKafka(brokers.kafka)
  const failure = await runSequence(brokers, steps, {
    onStep: (step, result) => console.log(`${JSON.stringify(step)}\n  ${JSON.stringify(result)}`),
  })
  if (failure !== undefined) printFailure(failure)
  return failure === undefined
}

export async function findPlantedFaults(brokers: Brokers, range: SeedRange): Promise<boolean> {
  await prepareKafka(brokers.kafka)
  const all = Object.entries(plantedFaults)
  let found = 0
  await forEachConcurrent(all, range.concurrency, async ([name, { onResponse, stepsMax }]) => {
    const faulty = { ...brokers, logloom: { ...brokers.logloom, onResponse } }
    for (let seed = range.from; seed < range.from + plantedSeedsMax; seed++) {
      const failure = await runSequence(faulty, generate(seed))
      if (failure === undefined) continue
      const shrunk = await shrink(failure, steps => runSequence(faulty, steps))
      const isPlanted = (await runSequence(brokers, shrunk.steps)) === undefined
      const isFound = isPlanted && shrunk.steps.length <= stepsMax
      if (isFound) found++
      const sizes = `${failure.steps.length} steps shrunk to ${shrunk.steps.length}`
      console.log(`${isFound ? 'found' : 'FAILED'}: ${name}, with seed ${seed}, ${sizes}`)
      printFailure(shrunk)
      return
    }
    console.log(`NOT FOUND: ${name}`)
  })
  console.log(`${found} of ${all.length} planted faults were found and shrunk`)
  return found === all.length
}

function printFailure({ differences, steps }: Failure): void {
  for (const { op, ...fields } of steps) console.log(`  ${op} ${JSON.stringify(fields)}`)
  for (const { kafka, logloom, path } of differences.slice(0, 5))
    console.log(`    ${path}: Kafka ${JSON.stringify(kafka)}, Logloom ${JSON.stringify(logloom)}`)
  console.log(`  replay: generated/run.js TOOLS --replay '${JSON.stringify(steps)}'`)
}
