// The origin of a partition's tree: `logloom/ID/TOPIC/PARTITION`, followed by `@FIRST` unless the tree starts at offset
// 0. It is the first line of each checkpoint, so the signature also covers which offset a leaf stands for.

export interface Origin {
  /** Random, and changed whenever the history may have forked. */
  readonly id: string
  readonly topic: string
  readonly partition: number
  /** The offset of leaf 0. */
  readonly first: number
}

export function formatOrigin({ id, topic, partition, first }: Origin): string {
  return `logloom/${id}/${topic}/${partition}${first === 0 ? '' : `@${first}`}`
}

/** Undefined if the text is malformed. */
export function parseOrigin(text: string): Origin | undefined {
  const [, id, topic = '', partition, first = 0] =
    /^logloom\/(\w+)\/([\w.-]+)\/(\d{1,9})(?:@(\d{1,16}))?$/.exec(text) ?? []
  if (id === undefined) return undefined
  return { id, topic, partition: Number(partition), first: Number(first) }
}
