// The Settings tab of a topic: effective values with their source, editing and resetting them, and deleting the topic.

import type { TopicSetting } from '../../../client/index.ts'
import { actionsColumn, pagedTable } from '../data-table.ts'
import { badge, card, field, h, note, panel } from '../dom.ts'
import { bytes, seconds } from '../format.ts'
import { actionButton, type DialogAction, input } from '../forms.ts'
import { href } from '../route.ts'
import type { TopicContext } from './topic-context.ts'

export function settingsTab(context: TopicContext): HTMLElement {
  const list = pagedTable<TopicSetting>(
    'Settings',
    [
      { title: 'Setting', value: s => s.name, cell: nameCell },
      { title: 'Value', value: s => s.value, cell: valueCell },
      {
        title: 'Source',
        value: s => s.source,
        cell: s => badge(s.source, s.source === 'topic' ? 'good' : 'dim'),
      },
      actionsColumn(
        s => actionButton(context, 'Edit', () => edit(context, s), { subject: s.name }),
        s =>
          s.source === 'topic' &&
          actionButton(context, 'Reset', () => reset(context, s), { subject: s.name }),
      ),
    ],
    'Listing the settings needs the describeConfigs permission on the topic, and broker 0.7.0.',
  )
  const element = h(
    'div',
    { hidden: true },
    panel(list.element),
    card(
      'Delete this topic',
      actionButton(context, 'Delete topic', () => deleteTopic(context)),
    ),
  )
  context.watch(({ settings = [] }) => {
    list.show(settings)
    element.hidden = false
  })
  return element
}

function nameCell({ name, effective, note: remark }: TopicSetting): HTMLElement {
  const mark = !effective && badge('no effect', 'warn')
  return h('div', {}, h('code', {}, name), ' ', mark, remark !== undefined && note(`It ${remark}.`))
}

/** Adds a readable form to durations and sizes. */
function valueCell({ name, value }: TopicSetting): HTMLElement {
  const number = Number(value)
  const format = name.endsWith('.ms') ? (ms: number) => seconds(ms / 1000) : bytes
  const isUnlimited = number === -1 || number >= Number.MAX_SAFE_INTEGER
  const readable =
    /\.(ms|bytes)$/.test(name) &&
    (isUnlimited || number >= 1000) &&
    h('span', { class: 'dim' }, `(${isUnlimited ? 'unlimited' : format(number)})`)
  return h('span', {}, h('code', {}, value), ' ', readable)
}

const mayDelete = (setting: string): boolean => /^(retention|cleanup)\./.test(setting)

function edit({ client, topic }: TopicContext, { name, value }: TopicSetting): DialogAction {
  const text = input('value', { value, required: true })
  return {
    title: `Edit ${name}`,
    submit: 'Save',
    ...(mayDelete(name) && { typed: topic }),
    body: [
      field('Value', text, true),
      /\.(ms|bytes)$/.test(name) && note('Durations and sizes may have a unit: 7d, 10MiB.'),
      mayDelete(name) &&
        h('p', { class: 'warn' }, 'Records that the new value does not retain are deleted.'),
    ],
    run: async () => {
      const change = { [name]: text.value.trim() }
      const { config, warnings = [] } = await client.admin().alterTopic(topic, change)
      return `${[`Set ${name} to ${config[name]}`, ...warnings].join('; ')}.`
    },
  }
}

function reset({ client, topic }: TopicContext, { name, value }: TopicSetting): DialogAction {
  return {
    title: `Reset ${name}?`,
    submit: 'Reset',
    ...(mayDelete(name) && { typed: topic }),
    body: [
      h('p', {}, `This replaces ${value} with the broker's default.`),
      mayDelete(name) &&
        h('p', { class: 'warn' }, 'Records that the default does not retain are deleted.'),
    ],
    run: async () => {
      await client.admin().alterTopic(topic, {}, { unset: [name] })
      return `Reset ${name}.`
    },
  }
}

function deleteTopic({ client, topic, signal }: TopicContext): DialogAction {
  return {
    title: 'Delete the topic?',
    submit: 'Delete',
    typed: topic,
    body: [h('p', {}, `This deletes ${topic} and all its records. It cannot be undone.`)],
    run: async () => {
      await client.admin().deleteTopic(topic)
      if (!signal.aborted) location.hash = href('topics')
      return `Deleted ${topic}.`
    },
  }
}
