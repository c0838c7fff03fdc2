// The `data` events of `live=sse`.

import { expect, it } from 'vitest'
import { formatDataEvent } from '../../../../broker/applications/streams/http/events.ts'
import { runUnsliced, scanChunkBytes } from '../../../../wire/async/time-slice.ts'

it('yields after each chunk of line breaks', () => {
  expect([...formatDataEvent('\n'.repeat(20 * scanChunkBytes))]).toHaveLength(19)
})

it('keeps line breaks and leading spaces wherever a chunk ends', () => {
  const tail = ' a\r\n b\r\r\n\n  c😀\n'
  for (let overlap = 0; overlap <= tail.length; overlap++) {
    const head = 'x'.repeat(scanChunkBytes - overlap)
    expect(runUnsliced(formatDataEvent(head + tail)).replace(head, '')).toBe(
      'event: data\ndata: a\ndata:  b\ndata:\ndata:\ndata:   c😀\ndata:\n\n',
    )
  }
})
