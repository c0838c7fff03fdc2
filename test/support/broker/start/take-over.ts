import { openDataDirectory } from '../../../../broker/core/host/data-directory.ts'

/** Does what `logloom log takeover` does to a data directory that no broker is using. */
export async function takeOver(data: string): Promise<void> {
  const directory = await openDataDirectory(data)
  directory.origin.claim(true)
  directory.release()
}
