// Group actions: reset offsets (with a preview), skip a record, delete a topic's offsets, and delete the group.

import type {
  GroupDescription,
  GroupError,
  OffsetReset,
  ResetOffsetsOptions,
  ShareGroupDescription,
} from '../../../client/index.ts'
import { hasCode } from '../../../wire/errors.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import {
  previewGroupDeletion,
  previewOffsetDeletion,
  previewReset,
} from '../../../wire/text/previews/group-previews.ts'
import { query } from '../../../wire/text/previews/preview.ts'
import { numberColumn, pagedTable, textColumn } from '../data-table.ts'
import { buttons, type Child, field, fill, form, h, modal, note, notice } from '../dom.ts'
import { count } from '../format.ts'
import { actionButton, type DialogAction, input, select, writeButton } from '../forms.ts'
import { previewBox } from '../preview.ts'
import { href } from '../route.ts'
import { type PositionKind, parsePosition, placeholders } from '../start-position.ts'
import { submitOnce } from '../submission.ts'
import { givenText, nonNegativeInteger, withoutSeparators } from '../typed-values.ts'
import { showError, type ViewContext } from '../view.ts'

type Target = ResetOffsetsOptions['to']

export function groupActions(context: ViewContext, group: string): readonly HTMLElement[] {
  return [
    writeButton(context, 'Reset offsets', () => resetDialog(context, group)),
    actionButton(context, 'Delete group', () => deleteGroup(context, group)),
  ]
}

/** For a record that has stopped a consumer. A queue's records run out of attempts by themselves. */
export function skipButton(context: ViewContext, group: string, error: GroupError): Child {
  return (
    error.kind === 'stopped' &&
    writeButton(context, 'Skip it', () => resetDialog(context, group, error))
  )
}

export function leftTopicNotices(
  context: ViewContext,
  { group, partitions }: GroupDescription | ShareGroupDescription,
): readonly HTMLElement[] {
  const admin = context.client.admin()
  const describe = (topics: readonly string[]): DialogAction => ({
    title: 'Delete the offsets?',
    submit: 'Delete',
    body: [
      previewBox(context, async () =>
        previewOffsetDeletion(
          group,
          (await admin.deleteOffsets(group, { topics, dryRun: true })).offsets,
        ),
      ),
    ],
    run: async () => {
      const { offsets } = await admin.deleteOffsets(group, { topics })
      return `Deleted the offsets of ${pluralize(offsets.length, 'partition')}.`
    },
  })
  return [...new Set(partitions.filter(p => p.hasLeft).map(p => p.topic))].map(topic =>
    notice(
      `The group no longer reads ${topic}, so it has no lag there, and those offsets will expire. `,
      actionButton(context, 'Delete offsets', () => describe([topic]), { subject: `of ${topic}` }),
    ),
  )
}

function deleteGroup(context: ViewContext, group: string): DialogAction {
  const { client, connection } = context
  const preview = async () =>
    previewGroupDeletion(await query(connection, 'describeGroup', { group }))
  return {
    title: 'Delete the group?',
    submit: 'Delete',
    typed: group,
    body: [previewBox(context, preview)],
    leavesTo: href('groups'),
    run: async () => {
      await client.admin().deleteGroup(group)
      return `Deleted ${group}.`
    },
  }
}

/** Applies the offsets of the preview, since a position such as the end moves while the dialog is open. */
function resetDialog(context: ViewContext, group: string, skipped?: GroupError): Promise<void> {
  const { client, connection } = context
  const to = select('to', {
    beginning: 'Beginning',
    end: 'End',
    offset: 'Offset',
    time: 'Time',
    last: 'Last N records',
    shift: 'Shift by N records',
  })
  const position = input('where', {
    disabled: skipped === undefined,
    value: skipped ? skipped.offset + 1 : '',
  })
  const topics = input('topics', { placeholder: 'all topics', value: skipped?.topic ?? '' })
  const partitions = input('partitions', { placeholder: 'all', value: skipped?.partition ?? '' })
  if (skipped !== undefined) to.value = 'offset'
  const previewArea = h('div', { 'aria-live': 'polite' })
  return modal(`Reset offsets for ${group}`, undefined, end => {
    const applyButton = h('button', { type: 'button', class: 'main', disabled: true }, 'Apply')
    const outcome = h('div', { class: 'outcome', 'aria-live': 'polite' })
    let previewed: readonly OffsetReset[] = []
    let version = 0
    const clearPreview = (): void => {
      version++
      fill(outcome)
      applyButton.disabled = true
      fill(previewArea)
    }
    to.addEventListener('change', () => {
      position.disabled = to.value === 'beginning' || to.value === 'end'
      position.placeholder = placeholders[to.value] ?? ''
      clearPreview()
    })
    for (const control of [position, topics, partitions])
      control.addEventListener('input', clearPreview)
    const preview = async (): Promise<void> => {
      clearPreview()
      const own = version
      try {
        const request = { to: targetOf(to.value, position.value), ...topicsOf(givenText(topics)) }
        const [all, members] = await Promise.all([
          client.admin().resetOffsets(group, { ...request, dryRun: true }),
          countMembers(context, group),
        ])
        if (own !== version) return
        const offsets = inPartitions(all.offsets, givenText(partitions))
        const { to: target } = request
        const isClamped = typeof target === 'number' && offsets.some(({ to: at }) => at !== target)
        fill(
          previewArea,
          members > 0 &&
            h(
              'p',
              { class: 'bad', role: 'alert' },
              `The group has ${pluralize(members, 'member')}. Stop them, and preview again.`,
            ),
          resetsTable(offsets),
          offsets.length > 0 && previewBox(context, () => previewReset(group, offsets)),
          isClamped &&
            h(
              'p',
              { class: 'bad', role: 'alert' },
              `Offset ${target} is out of range for some partitions; they will be reset to their beginning or end.`,
            ),
        )
        previewed = offsets
        applyButton.disabled = offsets.length === 0 || members > 0
      } catch (error) {
        showError(previewArea, error)
      }
    }
    const run = async (): Promise<string> => {
      const offsets = previewed.map(({ topic, partition, to }) => ({ topic, partition, to }))
      await connection.call('resetOffsets', { group, offsets }, { failFast: false })
      return `Reset the offsets of ${pluralize(offsets.length, 'partition')}.`
    }
    const element = form(
      preview,
      field('Reset to', to),
      field('Position', position),
      field('Topics (comma-separated)', topics, true),
      field('Partitions', partitions),
      h('button', {}, 'Preview'),
    )
    if (skipped !== undefined) void preview()
    const onSuccess = (): void => end(undefined)
    applyButton.addEventListener(
      'click',
      () => void submitOnce(context, { element, outcome, run, onSuccess }),
    )
    return [
      note('Stop all members of the group first.'),
      element,
      previewArea,
      outcome,
      buttons(() => end(undefined), applyButton),
    ]
  })
}

/** A reset creates a group that does not exist. */
async function countMembers({ connection }: ViewContext, group: string): Promise<number> {
  try {
    return (await query(connection, 'describeGroup', { group })).members.length
  } catch (error) {
    if (hasCode(error, ['UNKNOWN_GROUP'])) return 0
    throw error
  }
}

/** @throws Error with a message for the user */
function inPartitions(offsets: readonly OffsetReset[], list: string): readonly OffsetReset[] {
  if (list === '') return offsets
  const numbers = list.split(/[\s,]+/).map(nonNegativeInteger)
  const missing = numbers.find(number => !offsets.some(({ partition }) => partition === number))
  if (missing !== undefined) throw new Error(`These topics have no offset in partition ${missing}.`)
  return offsets.filter(({ partition }) => numbers.includes(partition))
}

function resetsTable(offsets: readonly OffsetReset[]): HTMLElement {
  const { element, show } = pagedTable<OffsetReset>(
    'Reset preview',
    [
      textColumn('Topic', o => o.topic),
      numberColumn('Partition', o => o.partition, String),
      numberColumn('From', o => o.from),
      numberColumn('To', o => o.to),
      { title: 'Change', isNumber: true, cell: difference },
    ],
    'The group has no committed offsets. Name the topics.',
  )
  show(offsets)
  return element
}

/** The number of records that will be reread (-) or skipped (+). */
function difference({ from, to, skipped = 0 }: OffsetReset): string {
  if (from === null) return '–'
  return to > from ? `+${count(to - from - skipped)}` : count(to - from + skipped)
}

/** @throws Error with a message for the user */
function targetOf(kind: string, position: string): Target {
  if (kind !== 'shift') return parsePosition(kind as PositionKind, position)
  const text = withoutSeparators(position.trim())
  const shift = Number(text)
  if (!/^[+-]?\d+$/.test(text) || !Number.isSafeInteger(shift))
    throw new Error(`"${position}" is not a number of records: use 10 or -10`)
  return { shift }
}

function topicsOf(text: string): { readonly topics?: readonly string[] } {
  const topics = text
    .split(',')
    .map(topic => topic.trim())
    .filter(topic => topic !== '')
  return topics.length === 0 ? {} : { topics }
}
