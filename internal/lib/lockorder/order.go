package lockorder

// The ranks, in the order in which locks are taken: the length of the array is the
// place. A new lock gets a line here. Its place follows from what is called while it is
// held; where two locks want each other, the code changes and not the number.
type (
	// Changing is held by whoever makes, opens, moves or removes partitions.
	Changing [100]struct{}
	// Choosing is held while the cleaner chooses a log.
	Choosing [110]struct{}
	// Keeping is held by whoever takes marks of a disk's logs.
	Keeping [120]struct{}
	// Writing is held while a disk's marks are written.
	Writing [130]struct{}
	// Cleaned guards how far a disk's logs are compacted, and is held while that is written.
	Cleaned [140]struct{}
	// Checkpoints is held while a disk's checkpoints are written.
	Checkpoints [150]struct{}
	// Marks guards the marks of a disk's logs.
	Marks [155]struct{}
	// Uncertain guards which partitions a disk's checkpoints have to look at.
	Uncertain [157]struct{}
	// Disk guards which partitions could not be made or opened on a disk.
	Disk [160]struct{}
	// Cleaner guards which logs are compacted.
	Cleaner [170]struct{}
	// Table guards the partitions of a node.
	Table [180]struct{}
	// Moves guards which partitions move between disks.
	Moves [190]struct{}
	// Copiers guards which partitions are copied from which node.
	Copiers [191]struct{}
	// Reporter guards of which partitions a leader is to be told.
	Reporter [192]struct{}
	// Wishes guards which leaders may want another in-sync set.
	Wishes [193]struct{}
	// Later guards which goroutines are still to be started.
	Later [194]struct{}

	// Shards guards which shards a coordinator has. Who changes partitions may end what a
	// shard waits for, and so tell it.
	Shards [196]struct{}
	// Shard guards the queue of a coordinator's shard.
	Shard [197]struct{}

	// StoreBrim is held while a Dafka store makes space.
	StoreBrim [200]struct{}
	// StoreKeeper guards which logs the keeper of a Dafka store has to look at.
	StoreKeeper [210]struct{}
	// Store guards the partitions of a Dafka store.
	Store [220]struct{}

	// Partition guards all of a partition that is not in its log.
	Partition [300]struct{}

	// Removal is held by whoever takes segments of a log away.
	Removal [400]struct{}
	// Append is held by whoever changes a log.
	Append [410]struct{}
	// Epochs guards a log's history of leaders, and is held while its file is read or written.
	Epochs [420]struct{}
	// Trimmer guards what the trimmer of a disk knows of its logs. Logs tell it what they
	// sealed, and it asks them who reads.
	Trimmer [430]struct{}
	// Log guards what the readers of a log see.
	Log [440]struct{}
	// Cleaning guards that a log has one pass of compaction at a time.
	Cleaning [450]struct{}

	// Retention guards which partitions of a disk retention has to look at, and what is to
	// be removed.
	Retention [500]struct{}
	// Dirty guards the partitions that a disk's flusher has to sync.
	Dirty [510]struct{}
	// Journal guards which file of a disk's journal is written.
	Journal [515]struct{}
	// Pacer guards how fast the cleaner and moves may work.
	Pacer [520]struct{}
	// Scrubber guards which partitions are damaged or wait for verification.
	Scrubber [525]struct{}

	// MarksFile is held while the marks of a data directory are replaced.
	MarksFile [600]struct{}
	// Reserve is held while the reserve of a data directory is made or removed.
	Reserve [610]struct{}

	// Removed guards which topics the metadata log has seen deleted.
	Removed [620]struct{}

	// Files guards which segment files of all logs are open.
	Files [700]struct{}

	// Peers guards which nodes have connections, and who of them does not answer.
	Peers [800]struct{}
)
