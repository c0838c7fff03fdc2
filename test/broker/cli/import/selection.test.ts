import { expect, it } from 'vitest'
import { classifyTopic } from '../../../../broker/cli/import/selection.ts'

it.each([
  '__amazon_msk_canary',
  '__redpanda.connectors_logs',
  '_redpanda.audit_log',
  '_internal_connectors_offsets',
  '_confluent-command',
])('skips %s, unless a name or a pattern selects it', name => {
  const selections = [{}, { topics: [name] }, { pattern: '_.*' }, { topics: ['orders'] }]
  const verdicts = selections.map(each => classifyTopic(each, { name, isInternal: false }))
  expect(verdicts).toEqual(['skipped', 'selected', 'selected', 'other'])
})

it('selects a topic that is marked as internal only by its name', () => {
  const selections = [{}, { pattern: '.*' }, { topics: ['audit'] }]
  const verdicts = selections.map(each => classifyTopic(each, { name: 'audit', isInternal: true }))
  expect(verdicts).toEqual(['skipped', 'skipped', 'selected'])
})

it.each([
  ['_schemas', true],
  ['_confluent-ksql-default__command_topic', false],
  ['_orders', false],
  ['confluent-orders', false],
])('selects %s by default', (name, isInternal) => {
  expect(classifyTopic({}, { name, isInternal })).toBe('selected')
})
