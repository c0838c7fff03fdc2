// Decodes the pages of a text stream for server-sent events, which carry characters instead of bytes. The text does
// not depend on where a page ends or a client resumes, even inside a UTF-8 sequence or between `\r` and `\n`.

import type { TopicState } from '../../../core/state/topics/topics.ts'
import type { ApplicationRequest } from '../../../gateway/application.ts'
import { partitionOfStream } from '../directory.ts'
import { type Page, readPage } from './pages.ts'
import { textEnd } from './text-end.ts'

/** The most bytes of an incomplete sequence. */
const tailBytes = 3
/** Bounds the search for those bytes, since values can be empty. */
const lookBackValuesMax = 64
const [lineFeed, carriageReturn] = [0x0a, 0x0d]

export class EventText {
  private readonly http: ApplicationRequest
  private readonly stream: TopicState
  private readonly from: number
  /** The last bytes before the next page; undefined until the first byte has been read. */
  private tail: Uint8Array | undefined

  constructor(http: ApplicationRequest, stream: TopicState, from: number) {
    this.http = http
    this.stream = stream
    this.from = from
  }

  /** The characters that end in this page. Call it for consecutive pages. @throws like {@link readPage} */
  async decode({ values, isLast }: Page): Promise<string> {
    const content = Buffer.concat(values)
    const [first] = content
    if (first === undefined && this.tail === undefined) return ''
    const mayContinue = first === lineFeed || ((first ?? 0) & 0xc0) === 0x80
    const tail = this.tail ?? (mayContinue ? await this.readTail() : new Uint8Array())
    const bytes = Buffer.concat([tail, content])
    this.tail = Uint8Array.from(bytes.subarray(-tailBytes))
    const isSplitBreak = tail.at(-1) === carriageReturn && first === lineFeed
    const start = isSplitBreak ? tail.length + 1 : textEnd(tail)
    return bytes.toString('utf8', start, isLast ? bytes.length : textEnd(bytes))
  }

  private async readTail(): Promise<Uint8Array> {
    const { http, stream, from } = this
    const state = partitionOfStream(stream)
    const [, jumpEnd = 0] =
      http.context.broker.jumpsOf(state).findLast(([start]) => start < from) ?? []
    const limit = Math.max(state.start, jumpEnd, from - lookBackValuesMax)
    let tail: Uint8Array = new Uint8Array()
    for (let at = from - 1; at >= limit && tail.length < tailBytes; at--) {
      const [value = new Uint8Array()] = (await readPage(http, stream, at)).values
      tail = Buffer.concat([value.subarray(-tailBytes), tail]).subarray(-tailBytes)
    }
    return tail
  }
}
