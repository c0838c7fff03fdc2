// `logloom topic create` and `delete`, for one or more topics.
//
// Guarantees: invalid, existing or missing names are detected before anything changes, so the command can be corrected
// and rerun. If a topic still fails later (missing permissions, a concurrent change), the others are attempted anyway
// and the error lists the failures.

import { type Admin, LogloomError } from '../../../client/index.ts'
import { checkTopicName } from '../../../wire/index.ts'
import { formatList } from '../../../wire/text/list.ts'
import type { PreviewSource } from '../../../wire/text/previews/preview.ts'
import { previewDeletions } from '../../../wire/text/previews/topic-previews.ts'
import { verifiableConfigKey } from '../../../wire/verifiable.ts'
import { withoutUndefined } from '../../../wire/without-undefined.ts'
import { withBroker } from '../base/broker-client.ts'
import { warn } from '../base/failure.ts'
import type { GlobalOptions } from '../base/options.ts'
import { writeResult } from '../base/output.ts'
import { progressLine } from '../base/progress.ts'
import { type GuardOptions, guard } from '../preview/guard.ts'

export interface CreateOptions {
  readonly partitions?: number
  readonly config?: Record<string, string>
  readonly verifiable?: boolean
  readonly ifNotExists?: boolean
}

/** Connection and option errors, which would fail the remaining topics too. */
const fatalCodes = new Set(['CONNECTION_CLOSED', 'TIMEOUT', 'INVALID_CONFIG', 'INVALID_PARTITIONS'])

/** @throws TOPIC_EXISTS, INVALID_TOPIC_NAME, INVALID_CONFIG, … */
export function createTopics(
  names: readonly string[],
  o: CreateOptions & GlobalOptions,
): Promise<void> {
  const { partitions, ifNotExists = false } = o
  const config = o.verifiable === true ? { ...o.config, [verifiableConfigKey]: 'true' } : o.config
  const settings = withoutUndefined({ partitions, config })
  return change(names, o, {
    doing: 'creating',
    done: 'created',
    isWrong: exists => exists && !ifNotExists,
    wrong: ['TOPIC_EXISTS', 'already exist', 'use --if-not-exists to skip them'],
    run: async (admin, topic) => {
      const created = await admin.createTopic({ topic, ...settings }, { ifNotExists })
      for (const warning of created.warnings ?? []) warn(`${topic}: ${warning}`, o.format)
      const state = created.created ? 'created' : 'exists'
      return [created, `${state} ${created.topic} partitions=${created.partitions}\n`]
    },
  })
}

/** @throws UNKNOWN_TOPIC, TOPIC_PROTECTED, … */
export function deleteTopics(names: readonly string[], o: GuardOptions): Promise<void> {
  return change(names, o, {
    doing: 'deleting',
    done: 'deleted',
    mayStart: (source, topics) =>
      guard(source, o, {
        question: `Delete ${topics.length === 1 ? topics.join() : `these ${topics.length} topics`}?`,
        preview: () => previewDeletions(source, topics),
      }),
    isWrong: exists => !exists,
    wrong: ['UNKNOWN_TOPIC', 'do not exist', 'run `logloom topic list` to see the topics'],
    run: async (admin, topic) => {
      const deleted = await admin.deleteTopic(topic)
      return [deleted, `deleted ${deleted.topic}\n`]
    },
  })
}

interface Change {
  readonly doing: string
  readonly done: string
  readonly mayStart?: (source: PreviewSource, topics: readonly string[]) => Promise<boolean>
  readonly isWrong: (exists: boolean) => boolean
  readonly wrong: readonly [code: 'TOPIC_EXISTS' | 'UNKNOWN_TOPIC', problem: string, hint: string]
  readonly run: (admin: Admin, topic: string) => Promise<readonly [result: object, text: string]>
}

async function change(
  given: readonly string[],
  o: GlobalOptions,
  { doing, done, mayStart, isWrong, wrong, run }: Change,
): Promise<void> {
  const names = [...new Set(given)]
  if (names.length > 1) for (const name of names) checkTopicName(name)
  await withBroker(o.url, async (client, connection) => {
    const admin = client.admin()
    if (names.length > 1) {
      const existing = new Set((await admin.listTopics()).map(({ topic }) => topic))
      const found = names.filter(name => isWrong(existing.has(name)))
      const [code, problem, hint] = wrong
      if (found.length > 0)
        throw new LogloomError(
          code,
          `no topics were ${done}: ${formatList(found)} ${problem}`,
          {},
          { hint },
        )
    }
    if ((await mayStart?.(connection, names)) === false) return
    const line = progressLine(o)
    const failures: { readonly name: string; readonly error: LogloomError }[] = []
    for (const [i, name] of names.entries()) {
      line.show(doing, { done: i, total: names.length, unit: 'topics' })
      try {
        const [result, text] = await run(admin, name)
        await writeResult(o.format, result, text)
      } catch (error) {
        if (names.length === 1 || !(error instanceof LogloomError)) throw error
        failures.push({ name, error })
        if (!fatalCodes.has(error.code)) continue
        if (i === 0) throw error
        throw partialFailure(failures, names.length, done, names.slice(i + 1))
      }
    }
    line.end()
    if (failures.length > 0) throw partialFailure(failures, names.length, done, [])
  })
}

function partialFailure(
  failures: readonly { readonly name: string; readonly error: LogloomError }[],
  all: number,
  done: string,
  remaining: readonly string[],
): LogloomError {
  const [first] = failures.map(({ error }) => error) as [LogloomError]
  const reasons = formatList(failures.map(({ name, error }) => `${name} (${error.message})`))
  const left = remaining.length === 0 ? '' : `; not attempted: ${formatList(remaining)}`
  const message = `${failures.length + remaining.length} of ${all} topics were not ${done}: ${reasons}${left}`
  const { code, retriable, hint, details } = first
  return LogloomError.fromWire({ ...details, code, message, retriable, hint })
}
