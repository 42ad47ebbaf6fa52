package metrics

import "github.com/barnabas-log/barnabas/internal/storage/objstore"

func tieringMetrics() []metric {
	operation := []string{"operation"}
	return []metric{
		{"remote_partitions", gauge, "Replicas of tiered topics on this node. If it is 0 although remote.storage.url is set, no topic has remote.storage.enable.", nil},
		{"remote_failing_partitions", gauge, "Tiered replicas whose work in remote storage has failed several times in a row. If it is above 0, the log has the error, and local disks fill.", nil},
		{"remote_incomplete_partitions", gauge, "Partitions led by this node that have records neither on local disk nor in remote storage. If it is above 0, objects in the bucket were deleted or damaged; the log names the offset.", nil},
		{"remote_unreadable_partitions", gauge, "Replicas whose reads from remote storage keep failing. If it is above 0, consumers of old records make no progress; barnabas cluster status shows the error.", nil},
		{"remote_stored_bytes", gauge, "Bytes of records in remote storage, for the partitions that this node leads. Sum it over all nodes to estimate the bucket's size.", nil},
		{"remote_upload_pending_bytes", gauge, "Bytes of closed segments that are not uploaded, for the partitions that this node leads. If it keeps rising, check remote_failing_partitions, open transactions and the upload throttle.", nil},
		{"remote_upload_lag_seconds", gauge, "The longest time for which a partition has continuously had a segment ready for upload. If it keeps rising, uploads fail or are slower than producers.", nil},
		{"remote_uploaded_segments_total", counter, "Segments uploaded. If they are small and many, raise remote.upload.interval.ms or segment.bytes to save requests.", nil},
		{"remote_deleted_segments_total", counter, "Remote segments deleted, mostly by retention; the log has each range and reason. If it never rises although retention is finite, check remote_failing_partitions.", nil},
		{"remote_requests_total", counter, "Requests to remote storage, by operation: put, get, list or delete. Multiply the rate by your provider's prices to estimate the cost.", operation},
		{"remote_request_errors_total", counter, "Requests to remote storage that failed or timed out. If more than a few percent fail, check the store and the log.", operation},
		{"remote_written_bytes_total", counter, "Bytes written to remote storage. If the rate stays at remote.log.manager.copy.max.bytes.per.second, raise that limit.", nil},
		{"remote_read_bytes_total", counter, "Bytes read from remote storage. If the rate is far above what consumers fetch and replicas read back before eviction, raise remote.storage.cache.bytes.", nil},
		{"remote_backups_total", counter, "Backups of the metadata, offsets and schemas that this node has uploaded. If it stays 0 on all nodes, the cluster cannot be restored from its bucket.", nil},
		{"remote_backup_errors_total", counter, "Failed attempts to upload such a backup. If it keeps rising, the log has the error, and a restore would find outdated topics and offsets.", nil},
		{"remote_backup_lag_seconds", gauge, "The longest time for which one of this node's backups has been due. If it is above 0, a restore would lose that much more of the changes to topics, ACLs, offsets or schemas.", nil},
		{"remote_cache_bytes", gauge, "Memory that holds data from remote storage. If it stays at half of remote.storage.cache.bytes and consumers of old records are slow, raise that limit.", nil},
		{"remote_listing_bytes", gauge, "Memory that holds lists of remote segments. If it stays near a quarter of remote.storage.cache.bytes and list requests rise, raise that setting.", nil},
	}
}

func (c *scrape) collectTiering(s sink) {
	st := c.Replicas.Tiering().Status()
	s.gauge("remote_partitions", int64(st.Partitions))
	s.gauge("remote_failing_partitions", int64(st.Failing))
	s.gauge("remote_incomplete_partitions", int64(st.Incomplete))
	s.gauge("remote_unreadable_partitions", int64(st.Unreadable))
	s.gauge("remote_stored_bytes", st.RemoteBytes)
	s.gauge("remote_upload_pending_bytes", st.PendingBytes)
	s.send("remote_upload_lag_seconds", st.Lag.Seconds())
	s.counter("remote_uploaded_segments_total", st.UploadedSegments)
	s.counter("remote_deleted_segments_total", st.DeletedSegments)
	for o := range objstore.Operations {
		s.counter("remote_requests_total", st.Requests.Requests[o].Load(), o.String())
		s.counter("remote_request_errors_total", st.Requests.Errors[o].Load(), o.String())
	}
	s.counter("remote_written_bytes_total", st.Requests.PutBytes.Load())
	s.counter("remote_read_bytes_total", st.Requests.GetBytes.Load())
	s.counter("remote_backups_total", c.Backups.Uploads.Load())
	s.counter("remote_backup_errors_total", c.Backups.Errors.Load())
	backupLag, _ := c.Backups.Lag() // The cluster status shows the error.
	s.send("remote_backup_lag_seconds", backupLag.Seconds())
	s.gauge("remote_cache_bytes", st.CacheBytes)
	s.gauge("remote_listing_bytes", st.ListingBytes)
}
