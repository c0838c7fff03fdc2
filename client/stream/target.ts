/** What a handle knows about its stream. */
export interface Target {
  readonly name: string
  /** Set by the first response. From then on, a stream that is recreated under the name is not written to. */
  topicId: number | undefined
}
