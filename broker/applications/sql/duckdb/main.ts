// The entry point of the engine process: executes statements until its parent ends. The argument is a JSON
// `EngineOptions`.

import './keep-bom.ts'
import type { EngineMessage, Execution } from '../session/messages.ts'
import { zoneIdOf } from '../session/time-zone.ts'
import { abortExecution, endExecution } from './catalog.ts'
import { setTimeZone } from './duckdb.ts'
import { toSqlError } from './duckdb-errors.ts'
import { runExecution } from './execution.ts'
import { nextExecution, send, terminate } from './parent.ts'
import { topicsWithHeaders } from './record-cursor.ts'
import { invalidDefinitions } from './relations.ts'
import { endScans, forgetSources } from './scan.ts'
import { topicsWithTombstones } from './scan-rows.ts'
import { resetSchemaVersions } from './schema-versions.ts'
import { parseStatements } from './write/parse-statements.ts'
import { writeWarnings } from './write/warnings.ts'

// Notices the parent's end while DuckDB computes.
process.stdin.on('close', terminate).resume()

for (;;) {
  const execution = nextExecution()
  invalidDefinitions.clear()
  topicsWithHeaders.clear()
  topicsWithTombstones.clear()
  writeWarnings.clear()
  resetSchemaVersions()
  const message = await attempt(execution)
  // After an error, DuckDB's threads may still be scanning, and no call may follow the last message.
  if (message.type === 'failed') await abortExecution()
  send(message)
  await endExecution()
  forgetSources()
}

async function attempt(execution: Execution): Promise<EngineMessage> {
  try {
    await setTimeZone(zoneIdOf(execution.postgres?.settings.get('TimeZone') ?? 'UTC'))
    const outcome =
      execution.type === 'parse'
        ? {
            command: 'PARSE',
            rowCount: 0,
            warnings: [],
            statements: await parseStatements(execution),
          }
        : await runExecution(execution)
    const { recordsUnreadable, warnings: unreadable } = endScans()
    const warnings = [
      ...(outcome.warnings ?? []),
      ...unreadable,
      ...Array.from(invalidDefinitions.values(), each => each.message),
      ...writeWarnings.values(),
    ]
    return { type: 'done', result: { ...outcome, recordsUnreadable, warnings } }
  } catch (error) {
    return { type: 'failed', error: toSqlError(endScans().failure ?? error, execution).toWire() }
  }
}
