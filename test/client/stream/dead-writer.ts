// Writers that pipe, for the tests of their failure detection.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Client } from '../../../client/index.ts'
import { readAll } from '../../broker/applications/streams/helpers.ts'
import { rootDirectory } from '../../repo/sources.ts'

/** What a reader gets from the stream of a writer that has died. */
export const abandoned = {
  values: ['a'],
  error: { code: 'STREAM_FAILED', details: { reason: 'the writer stopped responding' } },
}

/** Pipes `a` into a new stream, from another process. @returns a function that kills it */
export async function startWriterProcess(url: string, name: string, reader: Client) {
  const sdk = pathToFileURL(join(rootDirectory, 'dist/broker/bundle/client.js'))
  const program = `
    const client = await (await import('${sdk.href}')).connect('${url}')
    await client.stream('${name}').pipeFrom(async function* () {
      yield 'a'
      await new Promise(() => {})
    })`
  await reader.stream(name).create()
  const child = spawn(process.execPath, ['--input-type=module', '-e', program], {
    stdio: 'inherit',
  })
  await readAll(reader.stream(name), { limit: 1 })
  return async (): Promise<void> => {
    child.kill('SIGKILL')
    await once(child, 'exit')
  }
}
