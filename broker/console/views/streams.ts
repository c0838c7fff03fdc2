// The Streams view: lists the streams whose names have a prefix.

import type { Client, StreamDescription } from '../../../client/index.ts'
import { numberColumn, pagedTable, textColumn } from '../data-table.ts'
import { field, fill, h, heading, note, panel } from '../dom.ts'
import { bytes, count, dateTime } from '../format.ts'
import { linkColumn } from '../route.ts'
import { polled, refresh, type View } from '../view.ts'
import { expiryOf, stateBadge, streamView } from './stream.ts'

/** A cluster can have too many to poll them all. */
const streamsMax = 1000

export const streamsView: View = (context, path) => {
  // The slashes of a name need no encoding in the URL.
  if (path.length > 0) return streamView(context, [path.join('/')])
  const prefix = h('input', {
    type: 'search',
    name: 'prefix',
    autocomplete: 'off',
    oninput: refresh,
  })
  const incomplete = note(
    `These are the oldest ${count(streamsMax)} streams. Enter a longer prefix to find others.`,
  )
  const list = pagedTable<StreamDescription>(
    'Streams',
    [
      linkColumn('Stream', 'streams', s => s.stream),
      { title: 'State', value: s => s.state, cell: stateBadge },
      numberColumn('Values', s => s.values ?? s.endOffset),
      numberColumn('Size', s => s.bytes, bytes),
      textColumn('Created', s => dateTime(s.createdAt)),
      { title: 'Expires', cell: expiryOf },
    ],
    'No streams. A stream is a sequence of values that can be closed, and expires when it is idle.' +
      (context.stats.health?.caller === undefined
        ? ''
        : ' You see only streams that you may describe.'),
  )
  const render = (streams: readonly StreamDescription[]): void => {
    incomplete.hidden = streams.length <= streamsMax
    list.show(streams.slice(0, streamsMax))
  }
  fill(
    context.main,
    heading(['Streams']),
    h('div', { class: 'controls' }, field('Name prefix', prefix)),
    polled(
      context,
      () => listStreams(context.client, prefix.value),
      render,
      panel(list.element, incomplete),
    ),
  )
}

/** Returns one stream more than the maximum, if there are more. */
async function listStreams(client: Client, prefix: string): Promise<readonly StreamDescription[]> {
  const streams: StreamDescription[] = []
  for await (const stream of client.admin().listStreams(prefix.trim()))
    if (streams.push(stream) > streamsMax) break
  return streams
}
