// The Dead letters tab of a topic: the letters that have not been replayed, and the buttons that replay them.

import type { DeadLetter } from '../../../client/index.ts'
import { originalNameOf } from '../../../wire/copies.ts'
import { findDeadLetterTopics } from '../../../wire/dead-letter-topics.ts'
import { deadLettersConfigKey } from '../../../wire/dead-letters.ts'
import { hasCode } from '../../../wire/errors.ts'
import { failureHeaderPrefix } from '../../../wire/jobs.ts'
import { actionsColumn, type Column, table, textColumn } from '../data-table.ts'
import { type Child, field, fill, form, h, note, notice, panel, refill } from '../dom.ts'
import { count, counted, dateTime, displayBytes, truncate } from '../format.ts'
import { actionButton, type DialogAction, input } from '../forms.ts'
import { recordLink } from '../records/query.ts'
import { visibleText } from '../records/row.ts'
import { currentQuery, withQuery } from '../route.ts'
import { refresh, repeat } from '../view.ts'
import { deadLetterLinks } from './last-error.ts'
import { LetterValues } from './letter-values.ts'
import type { TopicContext } from './topic-context.ts'

type Selection = Partial<Record<'group' | 'key' | 'error', string>>

/** Set if the topic is a restored copy. */
interface CopyStatus {
  original: string | undefined
}

const listedMax = 200
const sampledMax = 50
const replayedMax = 100_000
/** The limit of `replayDeadLetters`. */
const offsetsPerCall = 10_000
const letterErrors = [
  'UNKNOWN_GROUP',
  'UNKNOWN_TOPIC',
  'INVALID_RECORD',
  'MESSAGE_TOO_LARGE',
  'LOG_LOST',
] as const
/** Each poll reads the topic. */
const pollIntervalMs = 10_000
const textLengthMax = 120

export function deadLettersTab(context: TopicContext): HTMLElement {
  const { client, signal, topic } = context
  const copy: CopyStatus = { original: undefined }
  context.watch(({ config }) => {
    copy.original = originalNameOf({ name: topic, config })
  })
  const control = (name: string): HTMLInputElement =>
    input(name, { value: currentQuery().get(name) ?? '' })
  const controls = { group: control('group'), key: control('key'), error: control('error') }
  const values = new LetterValues()
  let isLetterTopic = false
  const selected = (): Selection =>
    Object.fromEntries(
      Object.entries(controls).flatMap(([name, { value }]) =>
        value === '' ? [] : [[name, value]],
      ),
    )
  const select = async (): Promise<void> => {
    history.replaceState(null, '', withQuery(selected()))
    refresh()
  }
  for (const each of Object.values(controls)) each.addEventListener('input', () => void select())
  const [errors, replayAll, list] = [h('div'), h('span'), h('div')]
  const selection = form(
    select,
    field('Group', controls.group),
    field('Key', controls.key),
    field('Error contains', controls.error),
    h('button', {}, 'Select'),
    replayAll,
  )
  const columns: readonly Column<DeadLetter>[] = [
    { title: 'Position', cell: l => recordLink({ ...l, topic }, `${l.partition}:${l.offset}`) },
    textColumn('Failed at', l => dateTime(l.timestamp)),
    textColumn('Group', l => l.group),
    { title: 'Origin', cell: ({ origin }) => (origin ? recordLink(origin) : '–') },
    textColumn('Key', l => l.key && truncate(displayBytes(l.key), textLengthMax)),
    { title: 'Error', cell: l => h('div', { class: 'prose' }, visibleText(l.error ?? '–')) },
    { title: 'Value', cell: l => h('code', { class: 'prose' }, visibleText(values.of(l) ?? '–')) },
    actionsColumn(({ offset, origin, partition }) => {
      const describe = () =>
        replayAction(context, copy, 'this dead letter', new Map([[partition, [offset]]]))
      return (
        origin !== null &&
        actionButton(context, 'Replay', describe, { subject: `${partition}:${offset}` })
      )
    }),
  ]
  repeat(context, pollIntervalMs, errors, async () => {
    isLetterTopic ||= await holdsLetters(context)
    selection.hidden = !isLetterTopic
    if (!isLetterTopic) return refill(list, ...(await explainOrdinary(context)))
    const [listed, letters] = [selected(), [] as DeadLetter[]]
    for await (const letter of client.admin().listDeadLetters(topic, { ...listed, signal }))
      if (letters.push(letter) > listedMax) break
    await values.load(client, topic, letters.slice(0, listedMax), signal)
    const isCut = letters.length > listedMax
    const isFiltered = Object.keys(listed).length > 0
    const label = isFiltered ? 'all selected' : 'all'
    const none = isFiltered
      ? 'No pending dead letter matches this selection. The group and the key must match exactly.'
      : 'No dead letters are pending.'
    const describe = () => replayAllAction(context, copy, selected())
    const canReplay = letters.some(({ origin }) => origin !== null)
    replayAll.replaceChildren(
      ...(canReplay ? [actionButton(context, `Replay ${label}`, describe, { isMain: true })] : []),
    )
    refill(
      list,
      table('Dead letters', columns, letters.slice(0, listedMax), none),
      isCut && note(`These are the first ${count(listedMax)}.`),
      letters.some(({ origin }) => origin === null) &&
        note(
          'A record without an origin is not a dead letter, or has lost its headers. It cannot be replayed.',
        ),
    )
  })
  return panel(selection, errors, list)
}

/** An unmarked topic is judged by its newest records, since a listing would read all of it to find no letter. */
async function holdsLetters({ client, signal, topic }: TopicContext): Promise<boolean> {
  const admin = client.admin()
  if ((await admin.describeTopic(topic)).config[deadLettersConfigKey] === 'true') return true
  let sampled = 0
  for await (const { records } of admin.searchRecords(topic, {
    order: 'newest',
    limit: sampledMax,
    signal,
  })) {
    if (
      records.some(({ headers }) => headers.some(([name]) => name.startsWith(failureHeaderPrefix)))
    )
      return true
    sampled += records.length
    if (sampled >= sampledMax) break
  }
  return false
}

async function explainOrdinary({ client, topic }: TopicContext): Promise<readonly Child[]> {
  const others = await findDeadLetterTopics(client.admin(), topic)
  return [
    notice(
      'This is not a dead-letter topic. ',
      ...(others.length === 0
        ? ['No reader of it has reported a topic with dead letters.']
        : ['The dead letters of its readers are in ', ...deadLetterLinks(others), '.']),
    ),
  ]
}

/** Counts the letters when the dialog opens, and replays only those. */
function replayAllAction(
  context: TopicContext,
  copy: CopyStatus,
  selection: Selection,
): DialogAction {
  const { client, signal, topic } = context
  const what = h('span', {}, 'the dead letters, which are being counted,')
  const offsets = new Map<number, number[]>()
  const prepare = async (): Promise<void> => {
    let total = 0
    for await (const { partition, offset } of client
      .admin()
      .listDeadLetters(topic, { ...selection, signal })) {
      if (!what.isConnected) return
      if (!offsets.has(partition)) offsets.set(partition, [])
      offsets.get(partition)?.push(offset)
      if (++total === replayedMax) break
    }
    const filters = Object.entries(selection).map(([name, value]) => `the ${name} "${value}"`)
    const first = total === replayedMax ? 'the first ' : ''
    fill(
      what,
      first,
      counted(total, 'dead letter'),
      filters.length > 0 && ` with ${filters.join(' and ')}`,
    )
  }
  return { ...replayAction(context, copy, what, offsets), prepare }
}

/** `offsets` are those of the letters, by partition. */
function replayAction(
  { client, topic }: TopicContext,
  { original }: CopyStatus,
  what: Child,
  offsets: ReadonlyMap<number, readonly number[]>,
): DialogAction {
  const into = input('into', { required: true })
  const choice =
    original === undefined
      ? []
      : [
          h(
            'p',
            {},
            `This topic is a copy of ${original}, so its letters may have run since. To deliver them to the live ` +
              'group, enter the topic that they came from. For a drill, enter a copy of that topic.',
          ),
          field('Replay into', into),
        ]
  return {
    title: 'Replay dead letters?',
    submit: 'Replay',
    body: [
      h(
        'p',
        {},
        'This delivers ',
        what,
        ' again, to the group or queue that failed and to no other reader.',
      ),
      h(
        'p',
        {},
        'A replayed record arrives after the later records of its key that were already processed.',
      ),
      ...choice,
    ],
    run: async () => {
      let [replayed, skipped] = [0, 0]
      const warnings = new Set<string>()
      for (const [partition, all] of offsets) {
        for (let at = 0; at < all.length; at += offsetsPerCall) {
          const selection = { partition, offsets: all.slice(at, at + offsetsPerCall) }
          const result = await client
            .admin()
            .replayDeadLetters(
              topic,
              original === undefined ? selection : { ...selection, into: into.value.trim() },
            )
            .catch((error: unknown) => {
              // The SDK fails if it can replay none, which must not hold up the other partitions.
              if (!hasCode(error, letterErrors)) throw error
              return { replayed: 0, skipped: selection.offsets.length, warnings: [error.message] }
            })
          replayed += result.replayed
          skipped += result.skipped
          for (const warning of result.warnings) warnings.add(warning)
        }
      }
      if (replayed === 0 && skipped > 0) throw new Error([...warnings].join('; '))
      const rest = skipped > 0 ? `, and skipped ${count(skipped)}` : ''
      const outcome = `Replayed ${counted(replayed, 'dead letter')}${rest}.`
      return [outcome, ...[...warnings].map(warning => `Warning: ${warning}.`)].join(' ')
    },
  }
}
