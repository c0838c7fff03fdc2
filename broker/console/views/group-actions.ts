// Group actions: reset offsets (with a preview) and delete.

import type { OffsetReset, ResetOffsetsOptions } from '../../../client/index.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { previewGroupDeletion, previewReset } from '../../../wire/text/previews/group-previews.ts'
import { query } from '../../../wire/text/previews/preview.ts'
import { numberColumn, pagedTable, textColumn } from '../data-table.ts'
import { buttons, field, fill, form, h, modal, note } from '../dom.ts'
import { count } from '../format.ts'
import { actionButton, type DialogAction, input, select, writeButton } from '../forms.ts'
import { previewBox } from '../preview.ts'
import { href } from '../route.ts'
import { type PositionKind, parsePosition, placeholders } from '../start-position.ts'
import { submitOnce } from '../submission.ts'
import { showError, type ViewContext } from '../view.ts'

type Target = ResetOffsetsOptions['to']

export function groupActions(context: ViewContext, group: string): readonly HTMLElement[] {
  return [
    writeButton(context, 'Reset offsets', () => resetDialog(context, group)),
    actionButton(context, 'Delete group', () => deleteGroup(context, group)),
  ]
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
function resetDialog(context: ViewContext, group: string): Promise<void> {
  const { client, connection } = context
  const to = select('to', {
    beginning: 'Beginning',
    end: 'End',
    offset: 'Offset',
    time: 'Time',
    last: 'Last N records',
    shift: 'Shift by N records',
  })
  const position = input('where', { disabled: true })
  const topics = input('topics', { placeholder: 'all' })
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
    position.addEventListener('input', clearPreview)
    topics.addEventListener('input', clearPreview)
    const preview = async (): Promise<void> => {
      clearPreview()
      const own = version
      try {
        const request = { to: targetOf(to.value, position.value), ...topicsOf(topics.value) }
        const { offsets } = await client.admin().resetOffsets(group, { ...request, dryRun: true })
        if (own !== version) return
        const { to: target } = request
        const isClamped = typeof target === 'number' && offsets.some(({ to: at }) => at !== target)
        fill(
          previewArea,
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
        applyButton.disabled = offsets.length === 0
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
      h('button', {}, 'Preview'),
    )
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
  const shift = Number(position.trim())
  if (!/^[+-]?\d+$/.test(position.trim()) || !Number.isSafeInteger(shift))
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
