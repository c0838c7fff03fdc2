// Executes each request once, even if the network duplicates it or the client retries. A client numbers its requests
// and reports the number below which all are settled.

interface Client<T> {
  /** The client has settled all requests below this number, and will not retry them. */
  settled: number
  readonly requests: Map<number, Promise<T>>
}

export interface NumberedRequest {
  /** Unique among all clients, past and present. */
  readonly client: string
  readonly request: number
  readonly settled: number
}

export class RequestDeduplicator<T> {
  private readonly clients = new Map<string, Client<T>>()

  /** The outcome of the first `run` for this request; undefined if the client has already settled it. */
  run(
    { client: name, request, settled }: NumberedRequest,
    run: () => Promise<T>,
  ): Promise<T> | undefined {
    const client = this.clients.getOrInsertComputed(name, () => ({
      settled: 0,
      requests: new Map(),
    }))
    const { requests } = client
    client.settled = Math.max(client.settled, settled)
    for (const old of requests.keys()) if (old < client.settled) requests.delete(old)
    if (request < client.settled) return undefined
    return requests.getOrInsertComputed(request, run)
  }
}
