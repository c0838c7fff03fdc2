// When `fromStorage` is rejected. plans/ has the table of all directories and buckets.

import { expect, it } from 'vitest'
import { send, storageBrokers } from '../../support/broker/cluster/storage-brokers.ts'

it('is rejected on a directory that was started once, while the bucket has the log', async () => {
  const { start, spec } = await storageBrokers()
  const [inBucket, unused] = [await start(), await start({ storage: '' })]
  await unused.close()
  for (const fromStorage of [spec(), spec('mistyped')]) {
    await expect(start({ storage: '', fromStorage, data: unused.data })).rejects.toMatchObject({
      code: 'DATA_DIR_FOREIGN',
      hint: expect.stringContaining('use an empty --data'),
    })
  }
  await send(inBucket, 'a')
})
