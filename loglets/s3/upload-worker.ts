// The worker of `upload-thread.ts`: hashes request bodies and sends them. It responds once to each call, and reads the
// call's body no more after that.

import { createHash } from 'node:crypto'
import tls from 'node:tls'
import { type MessagePort, parentPort, workerData } from 'node:worker_threads'
import { HttpClient, HttpError } from './http-client.ts'
import { checksumHeaderOf } from './signature.ts'
import type { UploadCall, UploadMessage, UploadReply, UploadSettings } from './upload-thread.ts'

const port = parentPort as MessagePort
const { isSecure, ca, tlsDefaults } = workerData as UploadSettings
Object.assign(tls, tlsDefaults)
const http = new HttpClient(isSecure, ca)
const running = new Map<number, AbortController>()

port.on('message', ({ id, call }: UploadMessage) => {
  if (call === 'abort') running.get(id)?.abort(new Error('the request was aborted'))
  // Any error other than an HttpError ends the thread, which reports it.
  else void respond(id, call)
})
reply('ready')

async function respond(id: number, call: UploadCall): Promise<void> {
  const stop = new AbortController()
  running.set(id, stop)
  try {
    reply({ id, result: await execute(call, stop.signal) })
  } catch (error) {
    if (!(error instanceof HttpError)) throw error
    const { message, wasSent, code } = error
    reply({ id, failure: { message, wasSent, code } })
  } finally {
    running.delete(id)
  }
}

async function execute(call: UploadCall, signal: AbortSignal): Promise<unknown> {
  if (call.kind === 'send') return http.send({ ...call.request, body: call.body }, signal)
  if (call.kind === 'checksum') return checksumHeaderOf(call.body)
  const hash = createHash('sha256')
  for (const part of call.body) hash.update(part)
  return hash.digest('hex')
}

function reply(message: UploadReply): void {
  port.postMessage(message, [])
}
