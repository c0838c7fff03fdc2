// Scripts of administrators of topics and settings.

import { createTopics } from '../../../../../wire/kafka/messages/topics.ts'
import type { SettingChange } from '../operations/settings.ts'
import type { Step } from '../step.ts'
import { type Choices, type Script, settingsGroup, settingsTopic } from './choices.ts'
import { anySetting, writeSetting } from './setting-values.ts'

export function topicCreation(random: Choices, topic: number): Step {
  const configs = random.oneIn(6) ? [writeSetting(random)] : []
  const version = random.version(createTopics)
  return { op: 'createTopic', version, topic, partitions: 2 - topic, configs, validateOnly: false }
}

export function* topicAdministrator(random: Choices): Script {
  for (;;) {
    const topic = random.below(2)
    const choice = random.below(10)
    if (choice < 4) {
      const percent = random.pick([-1, 0, 30, 50, 80, 100, 110])
      yield { op: 'deleteRecords', version: random.below(3), at: random.partition(), percent }
    } else if (choice < 6) {
      const [name, value] = writeSetting(random)
      const changes = [[random.oneIn(4) ? 'delete' : 'set', name, value] as const]
      yield {
        op: 'alterSettings',
        version: 1,
        resource: ['topic', topic],
        changes,
        validateOnly: false,
      }
    } else if (choice < 8) {
      const fields = { partitions: random.between(1, 4), validateOnly: random.oneIn(6) }
      yield { op: 'addPartitions', version: random.below(4), topic, ...fields }
      if (random.oneIn(2)) yield { op: 'describeTopic', version: random.between(4, 13), topic }
    } else {
      const version = random.between(1, 6)
      if (!random.oneIn(5)) yield { op: 'deleteTopic', version, topic, byId: version === 6 }
      yield topicCreation(random, topic)
    }
  }
}

export function* settingsAdministrator(random: Choices): Script {
  const topic = settingsTopic
  for (;;) {
    const create = { op: 'createTopic', version: random.version(createTopics), topic } as const
    const configs = random.some(2, () => anySetting(random, 'topic'))
    yield { ...create, partitions: random.pick([1, 1, 1, -1, 0]), configs, validateOnly: false }
    yield { ...create, partitions: 1, configs: [], validateOnly: false }
    do yield settingsStep(random)
    while (!random.oneIn(20))
    yield { op: 'deleteTopic', version: random.between(1, 6), topic, byId: false }
    yield settingsStep(random)
  }
}

function settingsStep(random: Choices): Step {
  const resource = random.oneIn(4)
    ? (['group', settingsGroup] as const)
    : (['topic', settingsTopic] as const)
  const settings = random.some(random.pick([1, 1, 3]), () => anySetting(random, resource[0]))
  const validateOnly = random.oneIn(10)
  if (random.oneIn(8)) {
    const names = random.oneIn(3) ? [] : settings.map(([name]) => name)
    return { op: 'describeSettings', version: random.between(1, 4), resource, names }
  }
  if (random.oneIn(6)) {
    const changes = settings.map((setting): SettingChange => ['set', ...setting])
    return { op: 'replaceSettings', version: random.below(3), resource, changes, validateOnly }
  }
  const changes = settings.map(([name, value]): SettingChange => {
    const isList = name === 'cleanup.policy' || name.endsWith('.throttled.replicas')
    if (random.oneIn(isList ? 2 : 30))
      return [random.pick(['append', 'subtract'] as const), name, value]
    return [random.oneIn(6) ? 'delete' : 'set', name, value]
  })
  return { op: 'alterSettings', version: random.below(2), resource, changes, validateOnly }
}
