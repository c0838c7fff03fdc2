// The report's section on the `kafka://` loglet, and its goals.

import { goalsText } from '../report/goals.ts'
import { blocks, bytesText, count, number, spread, table, timesSpread } from '../report/text.ts'
import type { Section } from '../scenario.ts'
import { medianOf, ratioOf, type Spread, spreadOf } from '../stats.ts'
import {
  type KafkaLogletParams,
  type KafkaLogletResult,
  type Load,
  type LoadResult,
  type Round,
  type SideName,
  sideNames,
} from './result.ts'

const paths: Readonly<Record<SideName, string>> = {
  direct: 'Java → Kafka',
  java: 'Java → Logloom',
  sdk: 'SDK → Logloom',
}
/** The Java producer's throughput through Logloom, relative to its throughput on Kafka. */
const ratioMin: Readonly<Record<Load['kind'], number>> = { bulk: 0.8, keyed: 1 }

export function kafkaLogletSection(
  { versions, loads }: KafkaLogletResult,
  p: KafkaLogletParams,
): Section {
  const shapeOf = (kind: Load['kind']): string => {
    const { bytes = 0, batchBytes = 0 } = loads.find(({ load }) => load.kind === kind)?.load ?? {}
    return `records of ${bytesText(bytes)} in batches of up to ${bytesText(batchBytes)}`
  }
  return {
    body: blocks(
      `${versions}. One producer with \`acks=all\` writes for ${p.seconds} s a round, to a Kafka cluster or to a
      Logloom broker whose log is on that cluster. Each Kafka node has a replica, and none syncs. *Bulk* sends
      ${shapeOf('bulk')}, and *keyed* ${shapeOf('keyed')}.
      The number after the colon counts partitions; with a *step*, the producer waits for its acks
      after that many records. All processes share the machine's cores, so the last column lists the CPU seconds per GB
      of the client, Logloom and Kafka.`,
      table(
        ['nodes', 'load', 'path', 'MB/s', 'ratio', 'CPU'],
        loads.flatMap(result =>
          sideNames.map(side => [
            result.nodes,
            labelOf(result.load),
            paths[side],
            spread(spreadOf(throughputOf(result.rounds[side]))),
            side === 'direct' ? '' : timesSpread(ratioTo(result, side)),
            cpuOf(result.rounds[side], side),
          ]),
        ),
      ),
    ),
  }
}

export function goalsTable({ loads }: KafkaLogletResult): string {
  return goalsText(
    loads.map(result => ({
      label: `${result.nodes}-node Kafka, ${labelOf(result.load)}: throughput relative to Kafka's`,
      value: ratioTo(result, 'java').median,
      min: ratioMin[result.load.kind],
    })),
  )
}

function labelOf({ kind, partitions, step }: Load): string {
  return `${kind}:${count(partitions)}${step === undefined ? '' : `, step ${step}`}`
}

function throughputOf(rounds: readonly Round[]): readonly number[] {
  return rounds.map(({ mbPerSecond }) => mbPerSecond)
}

function ratioTo({ rounds }: LoadResult, side: SideName): Spread {
  return ratioOf(throughputOf(rounds[side]), throughputOf(rounds.direct))
}

function cpuOf(rounds: readonly Round[], side: SideName): string {
  const median = (key: keyof Round): string => number(medianOf(rounds.map(round => round[key])))
  return [
    median('clientCpu'),
    side === 'direct' ? '–' : median('logloomCpu'),
    median('kafkaCpu'),
  ].join(' / ')
}
