// The texts that the scenarios with link runs share.

import { count, number, oneLine, percent } from '../report/text.ts'
import { sum } from '../stats.ts'
import type { LinkParams, LinkResult, StageResult } from './link-run.ts'

export const secondsText = (ms: number | undefined): string =>
  ms === undefined ? 'never' : number(ms / 1000)

/** A progress report. */
export function describeStage(stage: StageResult, link: number): string {
  const links = stage.interfaces.map(({ received, sent }) =>
    [received, sent].map(rate => Math.round((100 * rate) / link)).join('/'),
  )
  return [
    `${stage.spec}: ${number(stage.megabytesPerSecond)} MB/s after ${Math.round(stage.seconds)} s`,
    `${number(stage.copies)} copies`,
    `links in/out % ${links.join(' ')}`,
    `${number(stage.cores)} cores (brokers: ${number(stage.brokerCores)})`,
    ...(stage.switch ? [`command ${secondsText(stage.switch.commandMs)} s`] : []),
    `gap ${secondsText(stage.gapMs)} s`,
  ].join(', ')
}

/** What the runs have verified, and which of their stages and commands went wrong. */
export function checksText(runs: readonly LinkResult[], p: LinkParams): string {
  const total = (read: (run: LinkResult) => number): string => count(sum(runs.map(read)))
  const deviation = Math.max(...runs.map(run => run.counterDeviation))
  const problems = runs.flatMap(({ nodes, stages }) =>
    stages.flatMap((stage, i) =>
      listProblems(stage).map(
        text => `**On ${nodes} nodes, in stage ${i + 1}** (\`${stage.spec}\`), ${text}.`,
      ),
    ),
  )
  return [
    ...(p.checkout === '' ? [] : [`**These figures are of \`${p.checkout}\`.**`]),
    `All ${total(run => run.ackedRecords)} acknowledged records were read back at their offsets. Failed sends:
    ${total(run => run.failedSends)}. Unrequested segments: ${total(run => run.unrequested.length)}. Metrics and
    interface counters differed by at most ${percent(deviation)}.`,
    ...(problems.length === 0 ? ['The replicas kept up in all stages.'] : problems),
  ].join(' ')
}

function listProblems(stage: StageResult): readonly string[] {
  const { copies, replicas, seconds } = stage
  const error = stage.switch?.error
  const lag = `the replicas' lag was still ${copies < replicas ? 'growing' : 'shrinking'} after
    ${Math.round(seconds)} s: ${replicas} replicas synced ${number(copies)} bytes per byte acknowledged`
  return [
    ...(stage.isKeepingUp ? [] : [lag]),
    ...(error === undefined ? [] : [`the command failed: ${oneLine(error)}`]),
  ]
}
