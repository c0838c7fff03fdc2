// The interactive prompt of `logloom sql`. It is drawn on stderr, so stdout has only results.

import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { CompleterResult } from 'node:readline'
import { createInterface, type Interface } from 'node:readline/promises'
import { abortable, linkSignals } from '../../../wire/async/abortable.ts'
import { onAbort } from '../../../wire/async/on-abort.ts'
import type { PreviewSource } from '../../../wire/text/previews/preview.ts'
import {
  namesIn,
  quoteName,
  quoteString,
  splitStatements,
  tokenize,
} from '../../applications/sql/session/lexer.ts'
import type { SqlSession } from '../../applications/sql/session/session.ts'
import { isYes } from '../base/confirm.ts'
import { UsageError } from '../base/exit-codes.ts'
import { formatFailure, warn } from '../base/failure.ts'
import { type Format, printStderr } from '../base/output.ts'
import { printableLine } from '../base/printable.ts'
import { profilesFile } from '../base/profiles.ts'
import { formatPreviews, loadNotice, notConfirmed } from '../preview/guard.ts'
import { findDestructive, previewStatement } from './destructive-statement.ts'
import { canceled, type Runner } from './runner.ts'

const historySize = 1000
/** The first completion of a column starts an engine. */
const completionTimeoutMs = 20_000
const statusMarks = { idle: '', open: '*', failed: '!' } as const
const help = String.raw`End a statement with a semicolon. Tab completes names, and Ctrl-C cancels.
  \dt      list topics and tables
  \d NAME  show the columns of one
  \q       quit (or Ctrl-D)
`

/** Returns when the user quits. With `previews`, it asks before destructive statements. @throws the reason of `stop` */
export async function prompt(
  runner: Runner,
  format: Format,
  stop: AbortSignal,
  previews: PreviewSource | undefined,
): Promise<void> {
  const historyFile = join(dirname(profilesFile()), 'sql-history')
  const saved = await readFile(historyFile, 'utf8').catch(() => '')
  const history = saved.split('\n').filter(Boolean).reverse().slice(0, historySize)
  /** The incomplete statement. */
  let pending = ''
  /** Typed or pasted while a statement runs. */
  const lines: string[] = []
  let running: AbortController | undefined
  let isClosed = false
  let wake = (): void => {}
  let onCancel = (): void => {}
  const terminal: Interface = createInterface({
    input: process.stdin,
    output: process.stderr,
    history,
    historySize,
    completer: line =>
      running === undefined && lines.length === 0
        ? complete(runner.completionSession, line, `${pending}${terminal.line}`)
        : [[], line],
  })
  const showPrompt = (): void => {
    terminal.setPrompt(`logloom${pending ? '-' : '='}${statusMarks[runner.session.status]}> `)
    terminal.prompt(true)
  }
  terminal.on('line', line => (lines.push(line), wake()))
  terminal.on('close', () => ((isClosed = true), wake()))
  terminal.on('SIGCONT', () => terminal.resume())
  terminal.on('SIGINT', () => {
    lines.length = 0
    pending = ''
    terminal.write('', { ctrl: true, name: 'e' })
    terminal.write('', { ctrl: true, name: 'u' })
    printStderr('^C\n')
    if (running === undefined) showPrompt()
    else running.abort(canceled())
    onCancel()
  })
  onAbort(stop, () => terminal.close())
  /** In a transaction, the user sees the row count before COMMIT. @throws UsageError unless the user confirms */
  const confirmStatement = async (text: string, signal: AbortSignal): Promise<void> => {
    const statement = runner.session.status === 'idle' ? findDestructive(text) : undefined
    if (previews === undefined || statement === undefined) return
    const found = await abortable(previewStatement(previews, statement), signal)
    if (found.length === 0) return
    printStderr(formatPreviews(found, await abortable(loadNotice(previews, found), signal)))
    // Lines that were pasted with the statement are not the answer, and must not run if it is no.
    const pasted = lines.splice(0)
    if (isClosed) throw notConfirmed()
    terminal.setPrompt('Continue? [y/N] ')
    terminal.prompt()
    await new Promise<void>(resolve => (wake = onCancel = resolve))
    terminal.setPrompt('')
    const answer = lines.shift() ?? ''
    if (history[0] === answer) history.shift()
    if (!isYes(answer)) throw notConfirmed()
    lines.unshift(...pasted)
  }

  printStderr('Type "help" for help.\n')
  for (;;) {
    if (lines.length === 0 && !isClosed) {
      showPrompt()
      await new Promise<void>(resolve => (wake = resolve))
    }
    const line = lines.shift()
    if (line === undefined || stop.aborted) break
    const command = pending === '' || /^\\q\s*$/.test(line) ? line.trim().replace(/;$/, '') : ''
    if (/^(\\q|quit|exit)$/i.test(command)) break
    if (/^(\\[?h]|help)$/i.test(command)) {
      printStderr(help)
      continue
    }
    const text = `${pending}${line}\n`
    const statements = command.startsWith('\\')
      ? [{ text: command, start: 0, isTerminated: true }]
      : splitStatements(text)
    const rest = statements.at(-1)?.isTerminated === false ? statements.pop() : undefined
    if (pending !== '' && rest === undefined) joinHistory(history, text)
    pending = rest === undefined ? '' : text.slice(rest.start)
    running = new AbortController()
    const { signal, release } = linkSignals(running.signal, stop)
    terminal.setPrompt('')
    try {
      for (const each of statements) {
        await confirmStatement(each.text, signal)
        await runner.run(await expand(each.text, runner.session, signal), signal)
      }
    } catch (error) {
      if (stop.aborted) throw error
      printStderr(formatFailure(error, format))
    } finally {
      release()
      running = undefined
    }
  }
  if (isClosed) printStderr('\n')
  terminal.close()
  if (runner.session.status !== 'idle') warn('the open transaction was rolled back', format)
  await mkdir(dirname(historyFile), { recursive: true, mode: 0o700 })
    .then(() => writeFile(historyFile, `${history.toReversed().join('\n')}\n`, { mode: 0o600 }))
    .catch((error: Error) => warn(`cannot save the history: ${error.message}`, format))
  stop.throwIfAborted()
}

/** Converts `\dt` and `\d NAME` to SQL, and returns other text as it is. @throws UsageError */
export async function expand(
  text: string,
  session: SqlSession,
  signal: AbortSignal,
): Promise<string> {
  if (!text.startsWith('\\')) return text
  const [, command, name] = /^(\S+)\s*(.*)$/s.exec(text.trim()) ?? []
  if (command === '\\d' && name) return `describe ${name.startsWith('"') ? name : quoteName(name)}`
  if (name || (command !== '\\d' && command !== '\\dt'))
    throw new UsageError(`unknown command ${text}`, String.raw`use \dt, \d NAME or \q`)
  const rows = (await session.relations(signal)).map(
    each =>
      `(${quoteString(each.name)}, '${each.isTable ? 'table' : 'topic'}', ${each.partitions})`,
  )
  // VALUES needs at least one row.
  const values = ['(null, null, null)', ...rows].join()
  return `from (values ${values}) as _(name, type, partitions) where name is not null order by name`
}

/** Replaces the history entries of a multi-line statement with one line, unless a string in it spans lines. */
function joinHistory(history: string[], text: string): void {
  const lines = text.split('\n').filter(line => line.trim() !== '')
  let joined = ''
  let end = 0
  for (const token of tokenize(text)) {
    joined += `${token.start > end && end > 0 ? ' ' : ''}${token.text}`
    end = token.start + token.text.length
  }
  if (!joined.includes('\n') && history[0] === lines.at(-1)) history.splice(0, lines.length, joined)
}

/** Completes the word at the end of `line` with topics, tables, and the columns of those that `statement` names. */
async function complete(
  session: SqlSession,
  line: string,
  statement: string,
): Promise<CompleterResult> {
  const word = /(?:(?<=^|[\s,(.])"[^"]*|[\p{L}\p{N}_]*)$/u.exec(line)?.[0] ?? ''
  const signal = AbortSignal.timeout(completionTimeoutMs)
  const named = namesIn(statement)
  const names = new Set<string>()
  try {
    const relations = await session.relations(signal)
    for (const { name } of relations) names.add(name)
    if (!/(^\\d|\b(from|join|into|update|table))\s+\S*$/i.test(line))
      for (const { name } of relations.filter(each => named.has(each.name.toLowerCase())))
        for (const column of (await session.describe(`from ${quoteName(name)}`, { signal }))
          .columns ?? [])
          names.add(column.name)
  } catch {
    // The statement itself will report the error.
  }
  const isQuoted = word.startsWith('"')
  const candidates = [...names]
    .filter(name => name.startsWith(word.slice(isQuoted ? 1 : 0)) && printableLine(name) === name)
    .map(name => (isQuoted || !/^[\p{L}_][\p{L}\p{N}_]*$/u.test(name) ? quoteName(name) : name))
  return [candidates.sort(), word]
}
