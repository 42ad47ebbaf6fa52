package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// evictTopic drops the segments of a topic under root from the page cache. They must have been synced.
func evictTopic(root, topic string) error {
	return filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // A broker is deleting an earlier topic.
			return nil
		}
		if err != nil || filepath.Ext(path) != ".log" || !strings.HasPrefix(filepath.Base(filepath.Dir(path)), topic+"-") {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	})
}

// readDiskStat returns the counters of the block device that holds path. They are zero if there is none, as on tmpfs.
func readDiskStat(path string) (diskStat, error) {
	var file unix.Stat_t
	if err := unix.Stat(path, &file); err != nil {
		return diskStat{}, err
	}
	line, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(file.Dev), unix.Minor(file.Dev)))
	if errors.Is(err, fs.ErrNotExist) {
		return diskStat{}, nil
	} else if err != nil {
		return diskStat{}, err
	}
	const sectorBytes = 512
	var ignored, sectors, busyMillis int64
	_, err = fmt.Sscan(string(line), &ignored, &ignored, &ignored, &ignored, &ignored, &ignored, &sectors, &ignored, &ignored, &busyMillis)
	return diskStat{written: sectors * sectorBytes, busy: time.Duration(busyMillis) * time.Millisecond}, err
}
