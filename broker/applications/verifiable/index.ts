// Verifiable topics: each partition is also a transparency log with signed checkpoints (docs/develop/verifiable.md).
//
// Produce and apply hash nothing. A task follows the partitions and stores their Merkle trees in internal topics, and
// any broker signs the newest applied root on request.

import { LogloomError } from '../../../wire/errors.ts'
import { verifiableConfigKey } from '../../../wire/verifiable.ts'
import type { BrokerCore } from '../../core/api.ts'
import { idleIf } from '../../core/host/background-tasks.ts'
import type { Application } from '../../gateway/application.ts'
import type { ServiceContext } from '../../service/context.ts'
import { rejectionError } from '../../service/propose.ts'
import type { ServiceRules } from '../../service/topic-hooks.ts'
import { mayForget, requireDurableLog } from './durability.ts'
import { type HashExecutor, HashThread } from './hash-thread.ts'
import { Hasher } from './hasher.ts'
import { verifiableOperations } from './operations.ts'
import { verifiableRoutes } from './routes.ts'
import { checkKeyFile, Signing } from './signing.ts'
import { isVerifiable } from './state/topic-rules.ts'
import { verifiableState } from './state/verifiable-machine.ts'
import { verifiableFindings, verifiableMetrics } from './status.ts'
import { TreeReader } from './tree-reader.ts'

/** The simulation passes an executor without a thread. */
export const verifiableWith = (
  newExecutor: (broker: BrokerCore) => HashExecutor,
): Application<ServiceContext> => ({
  state: verifiableState,
  checkSettings: checkKeyFile,
  start: context => {
    const { broker } = context
    const signing = new Signing(context)
    const reader = new TreeReader(broker)
    const hasher = new Hasher(broker, signing, reader, newExecutor(broker))
    const operations = verifiableOperations(signing, reader, hasher)
    return {
      operations: { ...operations },
      routes: verifiableRoutes(operations),
      topicSettings: {
        [verifiableConfigKey]: {
          type: 'boolean',
          default: 'false',
          values: ['true'],
          doc: 'Each partition is a transparency log with signed checkpoints. Set only at creation.',
          listTopics: { true: { verifiable: true } },
        },
      },
      rules: rulesOf(broker, signing),
      tasks: [
        {
          name: 'verifiable-hashing',
          consequence: 'checkpoints do not cover new records, and retention keeps them',
          intervalMs: 1000,
          run: signal =>
            hasher
              .run(signal)
              .then(() => idleIf(broker.machineOf(verifiableState).sources.size === 0)),
        },
      ],
      findings: () => verifiableFindings(broker, signing, hasher),
      metrics: registry => verifiableMetrics(registry, context, hasher),
      close: () => hasher.close(),
    }
  },
})

export const verifiable = verifiableWith(() => new HashThread())

function rulesOf(broker: BrokerCore, signing: Signing): ServiceRules {
  const machine = broker.machineOf(verifiableState)
  return {
    checkChange(command, topic) {
      const isSet = 'config' in command && isVerifiable(command)
      const rejection = machine.topicRules.checkChange?.(command, topic)
      if (rejection !== undefined) {
        // It is not in the log, so it has not used up the producer's sequence number.
        const error = rejectionError({ ...rejection, decided: false })
        if (rejection.code !== 'POLICY_VIOLATION') throw error
        const hint =
          'retry in a moment, or trim fewer records; `logloom health` says if hashing has stopped'
        throw new LogloomError(rejection.code, error.message, error.details, { hint })
      }
      if (!isSet || !('topic' in command)) return
      requireDurableLog(broker)
      signing.key()
    },
    defaultConfig: config =>
      isVerifiable({ config }) ? { 'retention.ms': '-1', 'retention.bytes': '-1' } : {},
    // One undecodable batch would stop the hashing and retention of its partition.
    needsDecoding: topic => machine.sources.has(topic),
    checkLoglet(spec) {
      const [first] = machine.sources
      const loglet = broker.describeLoglet(spec)
      if (first === undefined || !mayForget(loglet)) return
      throw new LogloomError(
        'INVALID_SPEC',
        `the verifiable topic ${first.name} needs a durable log, but on ${spec} ${loglet.durability}`,
        { spec, topic: first.name },
        { hint: 'use a loglet that syncs before it acknowledges, or delete the verifiable topics' },
      )
    },
  }
}
