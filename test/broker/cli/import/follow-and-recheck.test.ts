// A follower whose topics change, and the check that a repeated cutover makes.

import { expect, it } from 'vitest'
import { HiddenTopic } from '../../../../broker/cli/import/hidden-topic.ts'
import { append, endsOf, groupAt, logOf, setUp } from './set-up.ts'

it.each([[undefined], [['t', 'other']]])(
  'keeps following the other topics after one was recreated, and fails at their cutover (named: %j)',
  async topics => {
    const { addTopic, run, broker, world } = await setUp()
    const log = logOf(['a'])
    addTopic('t', 'delete', log)
    addTopic('other', 'delete', logOf(['a']))
    const { clock, kafka } = world
    clock.at(1000, () => kafka.topics.delete('other'))
    clock.at(2000, () => addTopic('other', 'delete', logOf(['b'])))
    clock.at(3000, () => append(log, 'bc'))
    clock.at(5000, () => new HiddenTopic(broker, 'c', 't').finish())
    const warnings: string[] = []
    const error = await run(migration => migration.follow(), undefined, {
      topics,
      warn: text => warnings.push(text),
    })
    expect(await endsOf(broker)).toEqual([[0, 3]])
    expect(warnings.filter(text => text.includes('no longer following'))).toEqual([
      expect.stringMatching(/other was recreated.*--topic other --drop/),
    ])
    expect(error).toMatchObject({ code: 'SOURCE_CHANGED', topic: 'other' })
  },
)

it('follows a recreated topic again once its copy is dropped', async () => {
  const { addTopic, run, broker, world } = await setUp()
  const names = ['t', 'other']
  for (const name of names) addTopic(name, 'delete', logOf(['a']))
  world.clock.at(1000, () => addTopic('t', 'delete', logOf(['b', 'c'])))
  world.clock.at(3000, () => new HiddenTopic(broker, 'c', 't').drop())
  for (const name of names) world.clock.at(5000, () => new HiddenTopic(broker, 'c', name).finish())
  const error = await run(migration => migration.follow())
  expect(await endsOf(broker)).toEqual([[0, 2]])
  expect(error).not.toMatchObject({ code: 'SOURCE_CHANGED' })
})

it.each([
  [
    'has committed',
    { offsets: groupAt(3).offsets },
    'has committed offset 3 of t[0] in Kafka, but 1 here',
  ],
  ['is running', { subscription: ['t'] }, 'the group g has members'],
  [
    'has a new group',
    { name: 'new' },
    'the group new has committed offset 1 of t[0] in Kafka, but none here',
  ],
])('a repeated cutover reports a consumer in Kafka that %s', async (_, change, reason) => {
  const group = groupAt(1)
  const { addTopic, run } = await setUp([group])
  addTopic('t', 'delete', logOf(['a', 'b', 'c']))
  for (let i = 0; i < 2; i++) expect(await run(migration => migration.cutOver(0))).toBeUndefined()
  Object.assign(group, change)
  expect(await run(migration => migration.cutOver(0))).toMatchObject({
    code: 'SOURCE_ACTIVE',
    message: expect.stringContaining(reason),
  })
})

it.each([
  ['has continued here', 1, 2],
  ['was beyond the end of the copy', 9, 3],
])('a repeated cutover accepts a group that %s', async (_, inKafka, offset) => {
  const { addTopic, run, broker } = await setUp([groupAt(inKafka)])
  addTopic('t', 'delete', logOf(['a', 'b', 'c']))
  expect(await run(migration => migration.cutOver(0))).toBeUndefined()
  await broker.call('commitOffsets', {
    group: 'g',
    offsets: [{ topic: 't', partition: 0, offset }],
  })
  expect(await run(migration => migration.cutOver(0))).toBeUndefined()
})
