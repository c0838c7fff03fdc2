// Imports random files, and compares the stored records with the model. A warning does not excuse a changed value.

import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { EngineProcess } from '../../../../../broker/applications/sql/session/engine-process.ts'
import { SqlSession } from '../../../../../broker/applications/sql/session/session.ts'
import { FileEngine } from '../../../../../broker/cli/sql/files/file-engine.ts'
import { startBroker } from '../../../../../broker/index.ts'
import { LogloomError } from '../../../../../wire/errors.ts'
import { openSql, resultsOf } from '../../../../support/broker/applications/sql/harness.ts'
import { FuzzRandom } from '../../../../support/fuzz/random.ts'
import { createDirectory, removeDirectory } from '../../../../support/temp-directory.ts'
import { randomFile, rowCount } from './file-contents.ts'
import { type Import, isUnchanged, randomImport } from './file-imports.ts'

export interface ImportResult {
  readonly outcome: 'equal' | 'rejected' | 'different'
  readonly isOrdinary: boolean
  /** The error, or the changed columns. */
  readonly details: readonly string[]
  readonly text: string
  readonly content: string
}

export async function* runImports(count: number, seed: number): AsyncGenerator<ImportResult> {
  const random = new FuzzRandom(seed)
  const directory = createDirectory()
  const broker = await startBroker({ loglet: 'memory', port: 0 })
  const sql = await openSql(broker.url)
  const engine = new EngineProcess({ isConfined: false, threads: 1 })
  try {
    for (let i = 0; i < count; i++) {
      const file = randomFile(random)
      const statement = randomImport(random, file)
      const path = join(directory, `file.${file.extension}`)
      await writeFile(path, file.content)
      const files = new FileEngine(engine, { ...file.options, warn: () => {} })
      const text = `${statement.text}; select _value from TARGET`
        .replaceAll('TARGET', `t${i}`)
        .replaceAll('FILE', `'${path}'`)
      const result = { isOrdinary: statement.isOrdinary, text, content: file.content }
      try {
        const results = await resultsOf(new SqlSession(sql.request, files), text)
        const details = findChanges(statement, results.at(-1)?.rows.map(String) ?? [])
        yield { ...result, details, outcome: details.length === 0 ? 'equal' : 'different' }
      } catch (error) {
        if (!(error instanceof LogloomError) || error.code !== 'SQL_ERROR') throw error
        yield { ...result, details: [error.message], outcome: 'rejected' }
      } finally {
        await files.reset()
      }
    }
  } finally {
    engine.close()
    await sql.close()
    await broker.close()
    await removeDirectory(directory)
  }
}

function findChanges({ columns }: Import, values: readonly string[]): string[] {
  if (values.length !== rowCount) return [`row count: ${values.length}`]
  const records = values.map(value => JSON.parse(value) as Record<string, unknown>)
  return columns.flatMap(column => {
    const { name, kind } = column.source
    const changed = records.find(record => !isUnchanged(column, Number(record['id']), record[name]))
    return changed
      ? `${kind} as ${column.type ?? 'inferred'}: ${name} in ${JSON.stringify(changed)}`
      : []
  })
}
