// Replays a topic through Logloom's HTTP API: as one event stream, or in pages of the default size.

import { forEachConcurrent } from '../../../wire/async/map-concurrent.ts'
import type { TalliedRecord, Tally } from '../tally.ts'
import { type Driver, partitionsOf } from './driver.ts'

interface Page {
  readonly records: readonly TalliedRecord<string>[]
  readonly next: number
  readonly end: number
}

/** The partitions whose pages are requested at the same time. */
const pageReaders = 8
const dataField = 'data: '

/** `url` is the broker's client URL. */
export function eventStreamDriver(url: string): Driver {
  return {
    replay: async ({ topic, records }, tally) => {
      const response = await get(`${recordsUrl(url, topic)}?from=beginning`, 'text/event-stream')
      let rest = ''
      for await (const text of response.body?.pipeThrough(new TextDecoderStream()) ?? []) {
        const lines = (rest + text).split('\n')
        rest = lines.pop() ?? ''
        for (const line of lines)
          if (line.startsWith(dataField)) addEvent(line.slice(dataField.length), tally)
        if (tally.records >= records) break
      }
      return async () => {}
    },
  }
}

/** `url` is the broker's client URL. */
export function pagesDriver(url: string): Driver {
  return {
    replay: async (replay, tally) => {
      await forEachConcurrent(partitionsOf(replay), pageReaders, async partition => {
        const base = `${recordsUrl(url, replay.topic)}?partition=${partition}`
        for (let [next, end] = [0, 1]; next < end && tally.records < replay.records; ) {
          const page = (await (
            await get(`${base}&from=${next}`, 'application/json')
          ).json()) as Page
          for (const record of page.records) tally.addText(record)
          ;({ next, end } = page)
        }
      })
      return async () => {}
    },
  }
}

function addEvent(data: string, tally: Tally): void {
  const event = JSON.parse(data) as TalliedRecord<string> | { readonly error?: unknown }
  if (!('value' in event)) throw new Error(`the event stream has a gap or an error: ${data}`)
  tally.addText(event)
}

const recordsUrl = (url: string, topic: string): string =>
  new URL(`/topics/${topic}/records`, url.replace(/^ws/, 'http')).href

async function get(url: string, accept: string): Promise<Response> {
  const response = await fetch(url, { headers: { accept } })
  if (!response.ok)
    throw new Error(`${url} responded with ${response.status}: ${await response.text()}`)
  return response
}
