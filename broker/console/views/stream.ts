// The Stream view: a summary, and the end of the content, which it follows until the stream is closed.

import type { StreamDescription } from '../../../client/index.ts'
import { badge, card, fill, h, heading, note, notice, refill, tiles } from '../dom.ts'
import { bytes, count, dateTime, seconds, spacedHex, truncate } from '../format.ts'
import { repeat, showError, type View, type ViewContext } from '../view.ts'

/** About how much of an existing stream is loaded. */
const loadedBytesMax = 256 << 10
const shownLengthMax = 100_000
/** How much of a JSON or binary value is shown. */
const valueLengthMax = 2000
const tones = { open: 'good', ended: 'dim', failed: 'bad' } as const

export const stateBadge = ({ state }: StreamDescription): HTMLElement => badge(state, tones[state])

export function expiryOf({ ttlMs, expiresAt }: StreamDescription): string {
  if (ttlMs !== undefined) return `after ${seconds(ttlMs / 1000)} idle`
  return expiresAt === undefined ? 'never' : dateTime(expiresAt)
}

export const streamView: View = (context, [name = '']) => {
  const { client, main, signal } = context
  const [errors, summary, content] = [h('div'), h('div'), h('div')]
  fill(main, heading(['Stream ', h('code', {}, name)]), errors, summary, content)
  let topicId: number | undefined
  repeat(context, 1000, errors, async () => {
    const stream = await client.stream(name).describe()
    if (signal.aborted) return
    if (stream === undefined)
      return refill(summary, notice('This stream does not exist. It may have expired.'))
    refill(
      summary,
      tiles([
        stream.state === 'failed' ? ['State', stream.state, 'bad'] : ['State', stream.state],
        ['Values', count(stream.values ?? stream.endOffset)],
        ['Size', bytes(stream.bytes)],
        ['Content type', stream.contentType],
        ['Created', dateTime(stream.createdAt)],
        ['Expires', expiryOf(stream)],
      ]),
      stream.reason !== undefined && notice('Reason: ', stream.reason),
    )
    if (stream.topicId === topicId) return
    topicId = stream.topicId
    fill(content, contentCard(context, stream))
  })
}

function contentCard({ client, signal }: ViewContext, stream: StreamDescription): HTMLElement {
  const { endOffset, values = endOffset } = stream
  const loaded = Math.ceil((values * loadedBytesMax) / Math.max(loadedBytesMax, stream.bytes))
  const from = loaded < values ? { last: loaded } : 'beginning'
  const output = h('pre', { class: 'stream', tabindex: 0, role: 'region', 'aria-label': 'Content' })
  const incomplete = note('Only the end is shown.')
  incomplete.hidden = from === 'beginning'
  const errors = h('div')
  const format = formatterFor(stream.contentType)
  let text = ''
  const append = (more: string): void => {
    const isAtEnd = output.scrollTop + output.clientHeight >= output.scrollHeight - 4
    incomplete.hidden &&= text.length + more.length <= shownLengthMax
    text = (text + more).slice(-shownLengthMax)
    refill(output, text)
    if (isAtEnd) output.scrollTop = output.scrollHeight
  }
  const follow = async (): Promise<void> => {
    const onGap = (): void => append('\n[values are missing]\n')
    const reader = client.stream(stream.stream, { as: 'bytes' }).read({ from, signal, onGap })
    for await (const { records } of reader.batches())
      append(records.map(({ value }) => format(value ?? new Uint8Array())).join(''))
  }
  follow().catch((error: unknown) => {
    // The summary shows these.
    const isShown = ['STREAM_FAILED', 'UNKNOWN_TOPIC'].includes(Object(error).code)
    if (!isShown && !signal.aborted) showError(errors, error)
  })
  return card('Content', errors, incomplete, output)
}

/** Text is joined. Any other value gets a line. */
function formatterFor(contentType: string): (value: Uint8Array) => string {
  const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
  if (/^text\//i.test(contentType)) return value => decoder.decode(value, { stream: true })
  const isJson = /^application\/json *(;|$)/i.test(contentType)
  return value => {
    const line = isJson ? decoder.decode(value) : spacedHex(value.subarray(0, valueLengthMax))
    return `${truncate(line, valueLengthMax)}\n`
  }
}
