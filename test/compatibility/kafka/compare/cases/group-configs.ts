// The config resource GROUP.

import {
  alterConfigs,
  describeConfigs,
  incrementalAlterConfigs,
  listConfigResources,
  resourceTypes,
} from '../../../../../wire/kafka/messages/configs.ts'
import {
  groupConfigOf,
  groupResource,
  setGroupConfig,
} from '../../../../support/kafka/share-steps.ts'
import type { Side } from '../../../../support/kafka/side.ts'
import { type Case, suite } from '../suite.ts'

const reset = 'share.auto.offset.reset'
const lock = 'share.record.lock.duration.ms'

/** Changes propagate in order, so this waits for a later one. */
async function noteConfig(side: Side): Promise<void> {
  await setGroupConfig(side, side.own, { 'streams.num.standby.replicas': '1' })
  side.note('DescribeConfigs', await groupConfigOf(side, side.own))
}

function change(name: string, value: string | null, operation = 0, validateOnly = false): Case {
  return async side => {
    await setGroupConfig(side, side.own, { [reset]: 'earliest' })
    const resources = [{ ...groupResource(side.own), configs: [{ name, operation, value }] }]
    await side.request(incrementalAlterConfigs, { resources, validateOnly })
    await noteConfig(side)
  }
}

export const suites = [
  suite(describeConfigs, {
    'a group override': async side => {
      await setGroupConfig(side, side.own, { [reset]: 'earliest' })
      const resources = [{ ...groupResource(side.own), configNames: [reset] }]
      await side.request(describeConfigs, { resources, includeSynonyms: true })
    },
    'a group without a name': side =>
      side.request(describeConfigs, {
        resources: [{ ...groupResource(''), configNames: null }],
        includeSynonyms: false,
      }),
  }),
  suite(incrementalAlterConfigs, {
    'a group setting': change(lock, '20000'),
    'a group setting, validate only': change(lock, '20000', 0, true),
    'deleting a group setting': change(reset, null, 1),
    'an unknown group setting': change('no.such.setting', '1'),
    'a group setting that is no number': change(lock, 'soon'),
    'a group setting below its minimum': change(lock, '999'),
    'a group setting below the broker’s minimum': change(lock, '1000'),
    'a start by duration': change(reset, 'by_duration:P1DT2H3M4.5S'),
    'a start by a wrong duration': change(reset, 'by_duration:-PT1H'),
    'an unknown isolation level': change('share.isolation.level', 'serializable'),
    'a group’s session timeout': change('consumer.session.timeout.ms', '50000'),
    'a heartbeat interval above the session timeout': change(
      'consumer.heartbeat.interval.ms',
      '50000',
    ),
    'a dead letter topic': change('errors.deadletterqueue.topic.name', 'dlq.jobs'),
  }),
  suite(alterConfigs, {
    'the settings of a group': async side => {
      await setGroupConfig(side, side.own, { [reset]: 'earliest' })
      const resources = [{ ...groupResource(side.own), configs: [{ name: lock, value: '20000' }] }]
      await side.request(alterConfigs, { resources, validateOnly: false })
      await noteConfig(side)
    },
  }),
  suite(listConfigResources, {
    'a group that only has settings': async side => {
      await setGroupConfig(side, side.own, { [reset]: 'earliest' })
      const query = { resourceTypes: [resourceTypes.group] }
      const { resources } = await side.prepare(listConfigResources, query, side.version)
      side.note('ListConfigResources', {
        resources: resources.filter(({ resourceName }) => resourceName === side.own),
      })
    },
  }),
]
