// A pipe whose source is silent, for the tests of failure detection.

import type { Client } from '../../../client/index.ts'

/** Pipes `a` into a new stream. The source is then silent until `finish` yields `b`, which returns any error. */
export async function startSilentPipe(client: Client, name: string) {
  const stream = client.stream(name)
  await stream.create()
  const { readable, writable } = new TransformStream<string, string>()
  const outcome = stream.pipeFrom(readable).catch((error: unknown) => error)
  const source = writable.getWriter()
  await source.write('a')
  for await (const _ of stream.read({ limit: 1 }));
  const finish = async (): Promise<unknown> => {
    await source.write('b')
    await source.close()
    return outcome
  }
  return { stream, outcome, finish }
}
