package lockorder

// The lock ranks, in acquisition order. The array length is the rank. Add a line for each new lock, and choose its
// rank from what is called while it is held. If two locks are needed in both orders, change the code and not the
// rank.
type (
	// PartitionChanges is held while partitions are created, opened, moved or removed.
	PartitionChanges [100]struct{}
	// CleanerSelection is held while the cleaner chooses a log.
	CleanerSelection [110]struct{}
	// RecoveryPointRound is held while recovery points are taken for a disk's logs.
	RecoveryPointRound [120]struct{}
	// RecoveryPointWrite is held while a disk's recovery points are written.
	RecoveryPointWrite [130]struct{}
	// CleanerCheckpoint guards a disk's cleaner checkpoint, and is held while the checkpoint is written.
	CleanerCheckpoint [140]struct{}
	// Checkpoints is held while a disk's checkpoints are written.
	Checkpoints [150]struct{}
	// RecoveryPoints guards the recovery points of a disk's logs.
	RecoveryPoints [155]struct{}
	// StaleWatermarks guards the set of partitions whose high watermark checkpoint may be out of date.
	StaleWatermarks [157]struct{}
	// Disk guards the set of partitions that could not be created or opened on a disk.
	Disk [160]struct{}
	// Strays guards the table of stray logs.
	Strays [162]struct{}
	// Incoming guards the set of replicas that reassignments are copying to a disk.
	Incoming [164]struct{}
	// Cleaner guards which logs are compacted.
	Cleaner [170]struct{}
	// PartitionTable guards the partitions of a node.
	PartitionTable [180]struct{}
	// Moves guards which partitions move between disks.
	Moves [190]struct{}
	// Fetchers guards the replica fetchers: which partitions are fetched from which node.
	Fetchers [191]struct{}
	// Reporter guards the set of partitions to report to their leaders.
	Reporter [192]struct{}
	// ISRChanges guards the set of leader partitions that may request an ISR change.
	ISRChanges [193]struct{}
	// DeferredStarts guards which goroutines are still to be started.
	DeferredStarts [194]struct{}

	// Shards guards the set of a coordinator's shards. A partition change may complete an operation that a shard
	// waits for, and then notifies the shard.
	Shards [196]struct{}
	// Shard guards the queue of a coordinator's shard.
	Shard [197]struct{}

	// StoreTrim is held while a Dafka store frees disk space.
	StoreTrim [200]struct{}
	// StoreManifest is held while a Dafka store appends to its manifest.
	StoreManifest [205]struct{}
	// StoreMaintenance guards the set of logs that a Dafka store's background maintenance has to visit.
	StoreMaintenance [210]struct{}
	// Store guards the partitions of a Dafka store.
	Store [220]struct{}

	// Partition guards all state of a partition outside its log.
	Partition [300]struct{}

	// Removal is held while a log's segments are deleted or replaced.
	Removal [400]struct{}
	// Append is held during every change to a log.
	Append [410]struct{}
	// Snapshots is held while a log's producer snapshots are written, renamed or truncated.
	Snapshots [415]struct{}
	// Epochs guards a log's leader epoch cache, and is held while its file is read or written.
	Epochs [420]struct{}
	// LogState is held while a log's state file is replaced.
	LogState [425]struct{}
	// Trimmer guards the state of a disk's trimmer. Logs notify the trimmer when they roll a segment, and the trimmer
	// asks the logs which removed files are still being read.
	Trimmer [430]struct{}
	// Log guards what the readers of a log see.
	Log [440]struct{}
	// Cleaning ensures that a log has one compaction pass at a time.
	Cleaning [450]struct{}

	// Retention guards the set of a disk's partitions that retention has to check, and the pending removals.
	Retention [500]struct{}
	// Dirty guards the partitions that a disk's flusher has to sync.
	Dirty [510]struct{}
	// Journal guards which file of a disk's journal is written.
	Journal [515]struct{}
	// Throttle guards the throttle for the cleaner and for moves between disks.
	Throttle [520]struct{}
	// Scrubber guards which partitions are damaged or wait for verification.
	Scrubber [525]struct{}
	// Loads guards the reads in progress that bring a disk's cold records into the page cache.
	Loads [530]struct{}
	// DiskQueue guards the queues of a disk's I/O scheduler.
	DiskQueue [535]struct{}

	// RecoveryPointFile is held while a data directory's recovery point files are replaced.
	RecoveryPointFile [600]struct{}
	// Reserve is held while a data directory's reserve file is created or removed.
	Reserve [610]struct{}
	// Elections guards the controller's recent decisions about leaders.
	Elections [615]struct{}

	// NodeHealth guards the controller's verdicts on the nodes.
	NodeHealth [617]struct{}
	// Observations guards what a node has measured of its disks, or of its links.
	Observations [618]struct{}
	// RemovedTopics guards the set of topics that the metadata log has recorded as deleted.
	RemovedTopics [620]struct{}

	// Files guards which segment files of all logs are open.
	Files [700]struct{}

	// Peers guards the inter-broker connections and the set of unresponsive nodes.
	Peers [800]struct{}
)
