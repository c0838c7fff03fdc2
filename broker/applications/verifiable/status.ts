// The health findings and metrics of verifiable topics (docs/reference/metrics.md).

import { LogloomError } from '../../../wire/errors.ts'
import type { BrokerCore } from '../../core/api.ts'
import { type Finding, finding } from '../../core/host/health.ts'
import { isHidden, type TopicState } from '../../core/state/topics/topics.ts'
import { cappedSeries, type MetricRegistry } from '../../core/stats/metric-registry.ts'
import type { HandlerContext } from '../../service/context.ts'
import { durabilityProblem, durableHint } from './durability.ts'
import type { Hasher } from './hasher.ts'
import type { Signing } from './signing.ts'
import { hashedTo, hasLostTail, type Tree } from './state/tree.ts'
import { verifiableState } from './state/verifiable-machine.ts'

export function verifiableFindings(
  broker: BrokerCore,
  signing: Signing,
  hasher: Hasher,
): readonly Finding[] {
  const machine = broker.machineOf(verifiableState)
  if (machine.sources.size === 0 || broker.isReadOnly) return []
  const trees = [...machine.sources].flatMap(source =>
    source.partitions.flatMap(({ partition }) => machine.treesOf(source, partition).at(-1) ?? []),
  )
  const findings: Finding[] = []
  const problem = durabilityProblem(broker)
  if (problem !== undefined)
    findings.push(
      finding(
        'PROOF_HASHING_STOPPED',
        `${durableHint}: verifiable topics are not hashed or signed, because ${problem}`,
      ),
    )
  try {
    signing.key()
    for (const tree of trees) signing.checkKey(tree)
  } catch (error) {
    if (!(error instanceof LogloomError)) throw error
    findings.push(
      finding(
        'PROOF_SIGNING_FAILING',
        `${error.hint}: this broker cannot sign checkpoints (${error.message})`,
      ),
    )
  }
  const reasonOf = (tree: Tree): string | undefined => {
    if (hasLostTail(tree)) return 'a part of the log was lost'
    return broker.isLeader ? hasher.problems.get(tree.store) : undefined
  }
  const [first, ...others] = trees.filter(reasonOf)
  if (first === undefined) return findings
  const { source, partition } = first
  const more = others.length === 0 ? '' : ` and ${others.length} more`
  return findings.concat(
    finding(
      'PROOF_HASHING_STOPPED',
      `repair the storage, or run \`logloom proof reset ${source.name} --partition ${partition}\`: ` +
        `hashing and retention have stopped in ${source.name}[${partition}]${more}, because ${reasonOf(first)}`,
    ),
  )
}

export function verifiableMetrics(
  registry: MetricRegistry,
  { broker, settings }: HandlerContext,
  hasher: Hasher,
): void {
  const machine = broker.machineOf(verifiableState)
  const lagOf = (source: TopicState): number =>
    source.partitions.reduce(
      (sum, { partition }) =>
        sum +
        broker.lagRecords(
          source.id,
          partition,
          hashedTo(machine.treesOf(source, partition).at(-1)),
        ),
      0,
    )
  registry.gauge(
    'logloom_verifiable_lag_records',
    'Records of a verifiable topic that no signed checkpoint covers yet',
    ['topic'],
    () => {
      const sources = broker.isLeader
        ? [...machine.sources].filter(source => !isHidden(source))
        : []
      return cappedSeries('topic', sources, settings.metricsTopicsMax, lagOf)
    },
  )
  registry.scalarCounter(
    'logloom_verifiable_hashed_records_total',
    'Records that this broker has added to the trees of verifiable topics',
    () => hasher.hashed,
  )
}
