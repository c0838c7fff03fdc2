// The CLI entry point: parses the arguments, runs a command and exits.
//
// Guarantees: every failure prints one error with a code to stderr and exits with a code from exit-codes.ts. If stdout
// is closed, the command exits silently with 0.

import { CommanderError } from 'commander'
import { packageVersion } from '../core/host/package-version.ts'
import { exitCodeOf, exitCodes, UsageError } from './base/exit-codes.ts'
import { formatFailure } from './base/failure.ts'
import { BrokenPipe, type Format, printStderr } from './base/output.ts'
import { buildProgram } from './program.ts'

const flagCodes = new Set(['commander.unknownOption', 'commander.missingMandatoryOptionValue'])

/** Runs the CLI and exits the process. `args` are the arguments after `logloom`. */
export async function main(args: readonly string[]): Promise<never> {
  const format = formatOf(args)
  unsetEmptyVariables()
  if (args[0] === '__complete') {
    const { complete } = await import('./completion/complete.ts')
    // Completion must not print errors.
    await complete(buildProgram('', 'table'), args.slice(1)).catch(() => {})
    process.exit()
  }
  const program = buildProgram(packageVersion(), format, args[0])
  try {
    await program.parseAsync(args, { from: 'user' })
  } catch (error) {
    const isFlagError = error instanceof CommanderError && flagCodes.has(error.code)
    const { unknownFlag } = isFlagError ? await import('./unknown-flag.ts') : {}
    process.exitCode = report(unknownFlag?.(program, args) ?? error, format)
  }
  process.exit()
}

/** Treats empty LOGLOOM_* variables as unset, because Compose files and scripts pass unset variables that way. */
function unsetEmptyVariables(): void {
  for (const [name, value] of Object.entries(process.env))
    if (value === '' && name.startsWith('LOGLOOM_')) delete process.env[name]
}

function report(error: unknown, format: Format): number {
  if (error instanceof BrokenPipe) return exitCodes.ok
  const shown = error instanceof CommanderError ? usageOf(error) : error
  if (shown === undefined) return exitCodes.ok
  printStderr(formatFailure(shown, format))
  return exitCodeOf(shown)
}

/** Converts a commander error to a UsageError; undefined if commander only printed help or the version. */
function usageOf(error: CommanderError): UsageError | undefined {
  if (error.exitCode === 0) return undefined
  if (error.code === 'commander.help') return new UsageError('missing command')
  return new UsageError(error.message.replace(/^error: /, ''))
}

/** The requested output format, even if the arguments are invalid. */
function formatOf(args: readonly string[]): Format {
  const at = args.lastIndexOf('--format')
  const isJsonName = (text = ''): boolean => text.trim().toLowerCase() === 'json'
  const isJson =
    args.some(arg => arg.startsWith('--format=') && isJsonName(arg.slice('--format='.length))) ||
    (at >= 0 && isJsonName(args[at + 1])) ||
    ((args.includes('table') || args.includes('sql')) && args.includes('--json'))
  return isJson ? 'json' : 'table'
}
