// Keeps and lists dead letters, and replays them to the group or queue that failed (docs/develop/failures.md, ADR 22).

import {
  type DeadLetter,
  type DeadLetterPage,
  deadLettersConfigKey,
} from '../../../wire/dead-letters.ts'
import { invalidField } from '../../../wire/errors.ts'
import { array, optStr, uint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { commandOf } from '../../core/state/application.ts'
import { safeDefaultsLevel } from '../../core/state/feature-level.ts'
import { rowsKeyBytesMax } from '../../core/state/rows/rows.ts'
import type { Application, ApplicationOperation } from '../../gateway/application.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import { topic as mayUseTopic } from '../../service/permissions.ts'
import { proposeOrThrow } from '../../service/propose.ts'
import { existingTopic } from '../../service/read/fetch.ts'
import { lostMessage } from '../../service/read/selected-records.ts'
import { expiryTask } from './expiry.ts'
import { keepOperation } from './keep.ts'
import { openOperation } from './letter-topic.ts'
import {
  failureField,
  isOrdinary,
  type LetterSelection,
  type PendingLetter,
  parseSelection,
  readPending,
} from './pending.ts'
import { type ReplayRequest, replayDeadLetters } from './replay.ts'
import { returnReplays, withdrawLetters } from './return-replays.ts'
import { deadLetterState, isMarked, pageRowsMax } from './state/machine.ts'
import { topicKeyBytes } from './state/replayed-ranges.ts'

const common = { parse: parseSelection, rule: mayUseTopic('read') }

const list: ApplicationOperation<LetterSelection> = {
  ...common,
  api: 'fetch',
  handle: async (context, selection) => ({ ...(await listDeadLetters(context, selection)) }),
}

// The handler checks the groups and topics that the letters name.
const replay: ApplicationOperation<ReplayRequest> = {
  ...common,
  parse: frame => ({ ...parseSelection(frame), into: optStr(frame, 'into') }),
  api: 'admin',
  handle: async (...call) => ({ ...(await replayDeadLetters(call[0], call[1], call[2])) }),
  auditedFields: ['topic', 'partition', 'from', 'to', 'group', 'source', 'into'],
}

export const deadLetters: Application = {
  state: deadLetterState,
  start: context => ({
    operations: {
      openDeadLetters: openOperation,
      keepDeadLetters: keepOperation,
      listDeadLetters: list,
      replayDeadLetters: replay,
    },
    topicSettings: {
      [deadLettersConfigKey]: {
        type: 'boolean',
        default: 'false',
        values: ['true', 'false'],
        doc: 'The topic holds dead letters. A retention time that nobody has set keeps the pending ones.',
      },
    },
    rules: {
      checkChange(command) {
        // An older broker would store the setting, but not enforce it.
        if ('config' in command && deadLettersConfigKey in command.config)
          context.broker.levels.require(
            `the topic setting ${deadLettersConfigKey}`,
            safeDefaultsLevel,
          )
      },
      prepareGroupDeletion: group => returnReplays(context, group),
    },
    groupRestored: withdrawLetters,
    tasks: [expiryTask(context)],
    restorePage: (_restore, page) => restorePage(context, page),
  }),
}

async function listDeadLetters(
  context: ApplicationContext,
  selection: LetterSelection,
): Promise<DeadLetterPage> {
  await context.broker.fresh()
  const topic = await existingTopic(context, selection.topic)
  const { letters, next } = await readPending(context, topic, selection)
  return {
    letters: letters
      .filter(letter => isMarked(topic) || !isOrdinary(letter.record))
      .map(letter => describeLetter(selection.partition, letter)),
    ...(next !== undefined && { next }),
  }
}

function describeLetter(partition: number, { origin, record }: PendingLetter): DeadLetter {
  const { key, offset, timestamp } = record
  return {
    partition,
    offset,
    timestamp,
    key,
    group: origin?.target[0] ?? null,
    origin: origin
      ? { topic: origin.target[1], partition: origin.partition, offset: origin.offset }
      : null,
    error: record.omitted === 'lost' ? lostMessage : (failureField(record, 'message') ?? null),
  }
}

/** An archive is not trusted. A row of the right sizes can only mark letters as replayed. */
async function restorePage(context: ApplicationContext, page: Frame): Promise<void> {
  const rows = array(page, 'items')
  if (rows.length > pageRowsMax || !rows.every(isRow))
    throw invalidField('items', 'malformed rows of replayed dead letters')
  const command = { type: 'restoreReplayed', topicId: uint(page, 'topicId'), rows }
  await proposeOrThrow(context, commandOf(deadLetterState, command, { rows: rows.length }))
}

function isRow(item: unknown): boolean {
  const [key, value] = Array.isArray(item) ? (item as readonly unknown[]) : []
  const isKey = key instanceof Uint8Array && key.length <= rowsKeyBytesMax - topicKeyBytes
  return isKey && value instanceof Uint8Array && value.length === 8
}
