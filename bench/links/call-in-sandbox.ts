// Runs a part of a scenario in a new sandbox (test/harness/lab/sandbox.ts), and relays its progress, result or error.

import { enterSandbox, startSandbox } from '../../test/harness/lab/sandbox.ts'
import { scriptOf } from '../../test/harness/processes.ts'
import { type BenchContext, withContext } from '../context.ts'

type Message<R> = { readonly tick: string } | { readonly result: R }

/** `script` is relative to the repository, and calls {@link serveCall}. The input and the result are JSON. */
export async function callInSandbox<R>(
  script: string,
  input: object,
  { tick }: Pick<BenchContext, 'tick'>,
): Promise<R> {
  const sandbox = startSandbox(scriptOf(script), [JSON.stringify(input)])
  try {
    for (;;) {
      const message = JSON.parse(await sandbox.line()) as Message<R>
      if ('result' in message) return message.result
      tick(message.tick)
    }
  } finally {
    await sandbox.stop('SIGKILL')
  }
}

/** The sandbox's side of {@link callInSandbox}. The context's directories are in memory. */
export async function serveCall<R>(
  work: (input: never, context: BenchContext) => Promise<R>,
): Promise<void> {
  enterSandbox()
  const send = (message: Message<R>): void =>
    void process.stdout.write(`${JSON.stringify(message)}\n`)
  const input = JSON.parse(process.argv[2] ?? '') as never
  await withContext(
    process.cwd(),
    tick => send({ tick }),
    async context => send({ result: await work(input, context) }),
  )
}
