// Loads the start of the values of the dead letters on screen, which their listing lacks. Each is read once.

import type { Client, DeadLetter } from '../../../client/index.ts'
import { displayBytes, truncate } from '../format.ts'
import { textOf } from '../records/content.ts'

const valueLengthMax = 200
const recordBytesMax = 16 << 10
const requestsMax = 10

const keyOf = ({ partition, offset }: DeadLetter): string => `${partition}:${offset}`

export class LetterValues {
  private values = new Map<string, string | undefined>()

  of(letter: DeadLetter): string | undefined {
    return this.values.get(keyOf(letter))
  }

  /** Forgets the values of all other letters. */
  async load(
    client: Client,
    topic: string,
    letters: readonly DeadLetter[],
    signal: AbortSignal,
  ): Promise<void> {
    const values = new Map<string, string | undefined>()
    const read = async (letter: DeadLetter): Promise<string | undefined> => {
      const { partition, offset: from } = letter
      const options = {
        partition,
        from,
        order: 'oldest',
        limit: 1,
        recordBytesMax,
        signal,
      } as const
      const { value: page } = await client.admin().searchRecords(topic, options).next()
      const record = page?.records[0]
      if (record?.offset !== from) return undefined
      const { value, decodedValue, truncated } = record
      if (value === null) return '(tombstone)'
      return truncate(textOf(value, decodedValue, truncated) ?? displayBytes(value), valueLengthMax)
    }
    for (let at = 0; at < letters.length; at += requestsMax)
      await Promise.all(
        letters.slice(at, at + requestsMax).map(async letter => {
          values.set(keyOf(letter), this.of(letter) ?? (await read(letter)))
        }),
      )
    this.values = values
  }
}
