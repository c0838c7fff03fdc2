// Large uploads from shared memory go through a worker thread, with the same results as without it.

import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { expect, it, onTestFinished } from 'vitest'
import type { Entry } from '../../../loglets/contract.ts'
import { HttpClient, type HttpResponse } from '../../../loglets/s3/http-client.ts'
import { checksumHeaderOf } from '../../../loglets/s3/signature.ts'
import { type UploadSettings, UploadThread } from '../../../loglets/s3/upload-thread.ts'
import { SlabQueue } from '../../../loglets/shared-slabs.ts'
import { bucket, errorResponse, startFakeS3 } from '../../support/loglets/s3/fake-s3.ts'
import { until } from '../../support/until.ts'

const workerFile = new URL('../../../dist/loglets/s3/upload-worker.js', import.meta.url)
const startWorker = (workerData: UploadSettings): Worker =>
  new Worker(workerFile, { workerData, execArgv: [] })
const content = Buffer.alloc(2_500_000, 'a text whose length is prime.')
const preamble = Buffer.from('not shared')
const object = Buffer.concat([preamble, content])

async function setUp(start = startWorker) {
  const s3 = await startFakeS3()
  const [http, slabs] = [new HttpClient(false), new SlabQueue()]
  const seen = {
    workers: [] as Worker[],
    errors: [] as Error[],
    ownRequests: 0,
    nowMs: 0,
    ready: 0,
  }
  const thread = new UploadThread({
    http: {
      isSecure: false,
      send: (request, signal) => {
        seen.ownRequests++
        return http.send(request, signal)
      },
    },
    ca: undefined,
    clock: { now: () => seen.nowMs },
    factory: {
      start: settings => {
        const worker = start(settings).once('message', () => seen.ready++)
        seen.workers.push(worker)
        return worker
      },
      onError: error => seen.errors.push(error),
    },
  })
  onTestFinished(async () => {
    await thread.close()
    http.close()
    await s3.close()
  })
  const shared = [preamble, ...slabs.add(0, content)]
  const put = (
    key: string,
    body: Entry = shared,
    signal = new AbortController().signal,
  ): Promise<HttpResponse> => {
    const [host, path] = [new URL(s3.endpoint).host, `/${bucket}/${key}`]
    return thread.send({ method: 'PUT', host, path, headers: {}, body }, signal)
  }
  const warmUp = async (): Promise<void> => {
    const { ready } = seen
    await thread.hash(shared)
    await until(() => seen.ready > ready)
  }
  /** Starts a request that the store never responds to. */
  const hang = async (signal?: AbortSignal): Promise<{ failure: Promise<unknown> }> => {
    s3.before = ({ key }) => (key === 'hung' ? 'silence' : undefined)
    const failure = put('hung', shared, signal).catch(error => error)
    await until(() => s3.requests.some(({ key }) => key === 'hung'))
    return { failure }
  }
  return { s3, thread, slabs, shared, seen, put, warmUp, hang }
}

it('hashes and sends a shared body in the worker, and returns the whole response', async () => {
  const { s3, thread, shared, seen, put, warmUp } = await setUp()
  await warmUp()
  let replies = 0
  seen.workers[0]?.on('message', () => replies++)
  expect(await thread.hash(shared)).toBe(createHash('sha256').update(object).digest('hex'))
  expect(await thread.checksumHeader(shared)).toEqual(await checksumHeaderOf([object]))
  expect(await put('a')).toMatchObject({ status: 200, headers: { etag: expect.any(String) } })
  expect(s3.objects.get('a')?.equals(object)).toBe(true)
  s3.before = () => errorResponse(403, 'AccessDenied')
  expect(String(Buffer.concat((await put('b')).body))).toContain('AccessDenied')
  s3.before = () => 'drop'
  await expect(put('c')).rejects.toMatchObject({
    name: 'HttpError',
    wasSent: true,
    code: 'ECONNRESET',
  })
  expect({ replies, ...seen }).toMatchObject({ replies: 5, ownRequests: 0, errors: [] })
})

it('starts no worker for small or unshared bodies, and does not wait for one to start', async () => {
  const { slabs, seen, put } = await setUp()
  await put('small', slabs.add(1, content.subarray(0, 1000)))
  await put('unshared', [content])
  expect(seen.workers).toEqual([])
  await put('first')
  expect([seen.workers.length, seen.ownRequests]).toEqual([1, 3])
})

it('aborts a request, and keeps its memory from reuse until then', async () => {
  const { slabs, shared, warmUp, hang } = await setUp()
  await warmUp()
  const stop = new AbortController()
  const { failure } = await hang(stop.signal)
  slabs.releaseBelow(1)
  const isReused = (): boolean => {
    const taken = slabs.add(1, new Uint8Array(8 << 20))
    slabs.releaseBelow(2)
    return taken.some(({ buffer }) => buffer === shared[1]?.buffer)
  }
  expect(isReused()).toBe(false)
  stop.abort(new Error('stop'))
  expect(await failure).toMatchObject({ name: 'HttpError', wasSent: true })
  expect(isReused()).toBe(true)
})

it('reports a request of a crashed worker as sent, continues without it, and restarts it later', async () => {
  const { s3, seen, put, warmUp, hang } = await setUp()
  await warmUp()
  const { failure } = await hang()
  await seen.workers[0]?.terminate()
  expect(await failure).toMatchObject({ name: 'HttpError', wasSent: true })
  await put('a')
  expect([seen.workers.length, seen.errors.length, seen.ownRequests]).toEqual([1, 1, 1])
  seen.nowMs += 60_000
  await warmUp()
  await put('b')
  expect([seen.workers.length, seen.ownRequests]).toEqual([2, 1])
  expect(s3.objects.get('b')?.equals(object)).toBe(true)
})

it.each([
  ['cannot be created', (): Worker => expect.fail('no threads')],
  ['cannot load its file', (): Worker => new Worker(new URL('missing.js', workerFile))],
])('works without a worker that %s', async (_, start) => {
  const { s3, seen, put } = await setUp(start)
  await put('a')
  await until(() => seen.errors.length > 0)
  await put('b')
  expect([s3.objects.size, seen.errors.length]).toEqual([2, 1])
})

it('sends a request itself if only the worker cannot connect, and reports that', async () => {
  const { s3, seen, put, warmUp } = await setUp(settings =>
    startWorker({ ...settings, isSecure: true }),
  )
  await warmUp()
  await put('a')
  expect(s3.objects.get('a')?.equals(object)).toBe(true)
  await until(() => seen.errors.length > 0)
  expect(seen.errors).toMatchObject([{ code: 'EPROTO' }])
})

it('reports a request to a store that is down as not sent, and keeps the worker', async () => {
  const { s3, seen, put, warmUp } = await setUp()
  await warmUp()
  await s3.close()
  await expect(put('a')).rejects.toMatchObject({ wasSent: false, code: 'ECONNREFUSED' })
  expect(seen.errors).toEqual([])
})

it('ends the worker and its requests on close, without a warning', async () => {
  const { thread, shared, seen, warmUp, hang } = await setUp()
  await warmUp()
  const { failure } = await hang()
  await Promise.all([once(seen.workers[0] as Worker, 'exit'), thread.close()])
  expect(await failure).toMatchObject({ wasSent: true })
  seen.nowMs += 60_000
  await thread.hash(shared)
  expect([seen.workers.length, seen.errors]).toEqual([1, []])
})
