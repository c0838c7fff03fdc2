// The entry point of the engine process: runs jobs until its parent ends. The argument is a JSON `EngineOptions`.

import './keep-bom.ts'
import type { EngineMessage, Job } from '../session/messages.ts'
import { query } from './duckdb.ts'
import { toSqlError } from './duckdb-errors.ts'
import { runJob } from './job.ts'
import { nextJob, send, terminate } from './parent.ts'
import { topicsWithHeaders } from './record-cursor.ts'
import { invalidDefinitions } from './relations.ts'
import { endScans } from './scan.ts'
import { resetSchemaVersions } from './schema-versions.ts'
import { parseStatements } from './write/parse-statements.ts'
import { writeWarnings } from './write/warnings.ts'

// Notices the parent's end while DuckDB computes.
process.stdin.on('close', terminate).resume()

for (;;) {
  const job = nextJob()
  // The transaction also gives the plan and the execution the same now().
  await query('begin')
  invalidDefinitions.clear()
  topicsWithHeaders.clear()
  writeWarnings.clear()
  resetSchemaVersions()
  const message = await attempt(job)
  await query('rollback; reset disabled_optimizers')
  send(message)
}

async function attempt(job: Job): Promise<EngineMessage> {
  try {
    const outcome =
      job.type === 'parse'
        ? { command: 'PARSE', rowCount: 0, warnings: [], statements: await parseStatements(job) }
        : await runJob(job)
    const { recordsUnreadable, warnings: unreadable } = endScans()
    const warnings = [
      ...(outcome.warnings ?? []),
      ...unreadable,
      ...Array.from(invalidDefinitions.values(), each => each.message),
      ...writeWarnings.values(),
    ]
    return { type: 'done', result: { ...outcome, recordsUnreadable, warnings } }
  } catch (error) {
    return { type: 'failed', error: toSqlError(endScans().failure ?? error, job).toWire() }
  }
}
