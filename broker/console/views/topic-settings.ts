// The Settings tab of a topic: effective values with their source, editing and resetting them, and deleting the topic.

import type { TopicSetting } from '../../../client/index.ts'
import { deletionProtectionKey, isProtected } from '../../../wire/deletion-protection.ts'
import {
  mayDeleteRecords,
  previewDeletions,
  previewSettings,
} from '../../../wire/text/previews/topic-previews.ts'
import { actionsColumn, pagedTable } from '../data-table.ts'
import { badge, card, field, h, note, panel, refill } from '../dom.ts'
import { bytes, seconds } from '../format.ts'
import { actionButton, type DialogAction, input } from '../forms.ts'
import { previewBox } from '../preview.ts'
import { href } from '../route.ts'
import { compactQuantity } from '../typed-values.ts'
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
    'Listing the settings needs the describeConfigs permission on the topic.',
  )
  const deletion = h('div', { class: 'controls' })
  const element = h(
    'div',
    { hidden: true },
    panel(list.element),
    card('Delete this topic', deletion),
  )
  context.watch(description => {
    list.show(description.settings ?? [])
    const isOn = isProtected(description)
    refill(
      deletion,
      isOn
        ? note('This topic is protected against deletion.')
        : actionButton(context, 'Delete topic', () => deleteTopic(context)),
      actionButton(context, isOn ? 'Remove protection' : 'Protect against deletion', () =>
        setProtection(context, !isOn),
      ),
    )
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

/** Also accepts the readable form that {@link valueCell} shows. */
function settingOf(name: string, typed: string): string {
  if (!/\.(ms|bytes)$/.test(name)) return typed.trim()
  const text = compactQuantity(typed.replace(/(?<=\d) \(.*\)\s*$/, ''))
  if (text !== 'unlimited') return text
  return /retention\./.test(name) && name !== 'delete.retention.ms'
    ? '-1'
    : `${Number.MAX_SAFE_INTEGER}`
}

function edit(context: TopicContext, { name, value }: TopicSetting): DialogAction {
  const { client, connection, topic } = context
  const text = input('value', { value, required: true })
  const change = (): Record<string, string> => ({ [name]: settingOf(name, text.value) })
  const preview = () => previewSettings(connection, topic, { config: change(), unset: [] })
  return {
    title: `Edit ${name}`,
    submit: 'Save',
    ...(mayDeleteRecords(name) && { typed: topic }),
    body: [
      field('Value', text, true),
      /\.(ms|bytes)$/.test(name) && note('Durations and sizes may have a unit: 7d, 10MiB.'),
      mayDeleteRecords(name) && previewBox(context, preview, text),
    ],
    run: async () => {
      const { config, warnings = [] } = await client.admin().alterTopic(topic, change())
      return `${[`Set ${name} to ${config[name]}`, ...warnings].join('; ')}.`
    },
  }
}

function reset(context: TopicContext, { name, value }: TopicSetting): DialogAction {
  const { client, connection, topic } = context
  const preview = () => previewSettings(connection, topic, { config: {}, unset: [name] })
  return {
    title: `Reset ${name}?`,
    submit: 'Reset',
    ...(mayDeleteRecords(name) && { typed: topic }),
    body: [
      h('p', {}, `This replaces ${value} with the broker's default.`),
      mayDeleteRecords(name) && previewBox(context, preview),
    ],
    run: async () => {
      await client.admin().alterTopic(topic, {}, { unset: [name] })
      return `Reset ${name}.`
    },
  }
}

function setProtection({ client, topic }: TopicContext, isOn: boolean): DialogAction {
  const effect = isOn
    ? `Deleting ${topic} will fail for every client. Retention and trims still delete its records.`
    : `Any client with the delete permission can then delete ${topic}.`
  return {
    title: isOn ? 'Protect the topic?' : 'Remove the protection?',
    submit: isOn ? 'Protect' : 'Remove',
    body: [h('p', {}, effect)],
    run: async () => {
      if (isOn) await client.admin().alterTopic(topic, { [deletionProtectionKey]: 'true' })
      else await client.admin().alterTopic(topic, {}, { unset: [deletionProtectionKey] })
      return isOn ? `Protected ${topic}.` : `Removed the protection of ${topic}.`
    },
  }
}

function deleteTopic(context: TopicContext): DialogAction {
  const { client, connection, topic } = context
  return {
    title: 'Delete the topic?',
    submit: 'Delete',
    typed: topic,
    body: [previewBox(context, () => previewDeletions(connection, [topic]))],
    leavesTo: href('topics'),
    run: async () => {
      await client.admin().deleteTopic(topic)
      return `Deleted ${topic}.`
    },
  }
}
