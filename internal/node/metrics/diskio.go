package metrics

import "github.com/barnabas-log/barnabas/internal/storage/iosched"

func diskIOMetrics() []metric {
	class := []string{"dir", "class"}
	return []metric{
		{"disk_io_bytes_total", counter, "Bytes that each class has read from or written to a disk: live, bulk, catch_up, cold_read or background. Directories on one disk count under the first. If a disk is saturated, this shows by what.", class},
		{"disk_io_wait_seconds_total", counter, "Time that each class has waited for its turn at a disk; for live, the time that its writes took. If catch_up or cold_read wait for a second or more each second, the disk limits them: add bandwidth or nodes.", class},
		{"disk_io_window_bytes", gauge, "How many bytes the scheduler gives a disk at a time. If it stays at 128 KiB, more would delay live writes, and only a faster disk speeds up the other classes.", []string{"dir"}},
	}
}

func (c *scrape) collectDiskIO(s sink) {
	for _, d := range c.Replicas.DiskIO() {
		dir := escapeLabel(d.Path)
		s.gauge("disk_io_window_bytes", d.Window, dir)
		for class := range iosched.Classes {
			s.counter("disk_io_bytes_total", uint64(d.Stats[class].Bytes), dir, class.String())
			s.send("disk_io_wait_seconds_total", d.Stats[class].Wait.Seconds(), dir, class.String())
		}
	}
}
