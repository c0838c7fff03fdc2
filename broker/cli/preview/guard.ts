// Shows what a destructive command would remove, and asks before it does (docs/reference/cli.md).
//
// Guarantees: without a terminal or with `--yes`, it sends no request and prints nothing. A dry run changes nothing.

import type { Command } from 'commander'
import {
  ifAvailable,
  loadWindows,
  type Preview,
  type PreviewSource,
  type UndoNotice,
  undoNotice,
} from '../../../wire/text/previews/preview.ts'
import { canPrompt, confirm } from '../base/confirm.ts'
import { UsageError } from '../base/exit-codes.ts'
import type { GlobalOptions } from '../base/options.ts'
import { printStderr, writeJson, writeResult, writeText } from '../base/output.ts'
import { printableLine } from '../base/printable.ts'

export interface GuardOptions extends GlobalOptions {
  readonly dryRun?: boolean
  readonly yes?: boolean
}

export interface GuardedChange {
  readonly question: string
  readonly preview: () => Previews | Promise<Previews>
  /** Printed on a terminal before the preview. */
  readonly details?: () => string
}

type Previews = Preview | readonly Preview[]

/** A principal may be allowed to change what it may not describe. */
const unavailable: Preview = {
  fields: {},
  effects: ['There is no preview: it needs the describe permission.'],
  recovery: 'time',
}

/** Adds `--dry-run` and `--yes`. */
export function withGuardFlags(command: Command, dryRun = 'show what would be deleted'): Command {
  return command.option('--dry-run', dryRun).option('--yes', 'do not ask for confirmation')
}

/** The flag and help text of `--dry-run`, for a command that does not ask. */
export const dryRunFlag = ['--dry-run', 'check the command, and change nothing'] as const

/** Writes the result of a command with {@link dryRunFlag}. `text` says what the real run has done. */
export function writeOutcome(
  { format, dryRun }: GuardOptions,
  result: object,
  text: string,
): Promise<void> {
  if (dryRun !== true) return writeResult(format, result, text)
  return writeResult(
    format,
    { ...result, dryRun },
    `would have ${text}dry run: nothing was changed\n`,
  )
}

/**
 * Prints the preview of a dry run to stdout, and otherwise asks on a terminal.
 * @returns false after a dry run
 * @throws UsageError if the user does not confirm
 */
export async function guard(
  source: PreviewSource,
  o: GuardOptions,
  change: GuardedChange,
): Promise<boolean> {
  if (o.dryRun !== true) {
    await confirmOnTerminal(source, o, change)
    return true
  }
  const previews = [await change.preview()].flat()
  const notice = await loadNotice(source, previews)
  if (o.format !== 'json') {
    await writeText(`${formatPreviews(previews, notice)}dry run: nothing was changed\n`)
    return false
  }
  for (const { fields } of previews)
    await writeJson({ ...fields, dryRun: true, undoable: notice.undoable })
  return false
}

/**
 * For a command whose dry run prints its own result. That run gets the preview too, on a terminal.
 * @throws UsageError if the user does not confirm
 */
export async function confirmOnTerminal(
  source: PreviewSource,
  { dryRun = false, yes = false }: GuardOptions,
  { question, preview, details }: GuardedChange,
): Promise<void> {
  if (!canPrompt() || (yes && !dryRun)) return
  const previews = [(await ifAvailable(Promise.resolve(preview()))) ?? unavailable].flat()
  if (previews.every(({ isMinor }) => isMinor === true)) return
  const text = formatPreviews(previews, await loadNotice(source, previews))
  if (dryRun) return printStderr(text)
  printStderr(`${details?.() ?? ''}${text}`)
  if (!(await confirm(printableLine(question)))) throw notConfirmed()
}

export const notConfirmed = (): UsageError =>
  new UsageError('not confirmed, so nothing was changed', '')

export async function loadNotice(
  source: PreviewSource,
  previews: readonly Preview[],
): Promise<UndoNotice> {
  const { recovery = 'none' } = previews[0] ?? {}
  return undoNotice(previews, recovery === 'none' ? undefined : await loadWindows(source))
}

export function formatPreviews(previews: readonly Preview[], notice: UndoNotice): string {
  const lines = previews.flatMap(({ effects }) => effects)
  if (previews.some(({ isMinor }) => isMinor !== true)) lines.push(notice.text)
  return lines.map(line => `${printableLine(line)}\n`).join('')
}
