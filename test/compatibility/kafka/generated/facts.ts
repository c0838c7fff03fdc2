// The circumstances of a step that an accepted difference can require. They come from Kafka's side, so that a fault in
// Logloom cannot excuse itself.

export type Fact =
  | 'the batch is a duplicate'
  | 'the batch is transactional'
  | 'the producer has not written to the partition'
  | 'the transaction is not open'
  | 'the transaction has a rejected write'
  | 'a topic was deleted during the transaction'
  | 'the record is aborted'
  | 'the partition has an open transaction'
  | 'a group has neither members nor offsets'
  | 'a group with pending offsets was deleted'
  | 'the group is rebalancing'
  | 'a classic member has left'
  | 'a group has had consumer members'
  | 'members have chosen different assignors'
  | 'partitions were added'
  | 'a topic was deleted'
  | 'the record is deleted'
  | 'a late batch of the producer was rejected'
  | 'the static member is active'
  | 'the sequence has run for a minute'
