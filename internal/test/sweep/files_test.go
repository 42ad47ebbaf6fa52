package sweep

import (
	"context"
	"fmt"
	"math"
	"path"
	"regexp"
	"strings"
	"sync"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/objstore/faultystore"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// inBucket is the node of an object.
const inBucket = -1

// file is a file or directory on a node's disk, or an object in the bucket. A directory's path ends with a slash.
type file struct {
	node int
	path string
}

func (f file) String() string {
	if f.node == inBucket {
		return "object " + f.path
	}
	return fmt.Sprintf("%s of node %d", f.path, f.node+1)
}

func (f file) isDir() bool { return strings.HasSuffix(f.path, "/") }

// logDir returns the name of the log directory that f is, or is in. The other files of a node count as the metadata log's.
func (f file) logDir() string {
	if dir, _, ok := strings.Cut(strings.TrimPrefix(f.path, dataDir+"/"), "/"); ok {
		return dir
	}
	return datadir.MetadataLog
}

// variableNames are the parts of paths that differ between files of one kind.
var variableNames = []struct {
	pattern *regexp.Regexp
	with    string
}{
	{regexp.MustCompile(`^v1/topics/[^/]+/\d+/`), "topics/"},
	{regexp.MustCompile(`^owners/.*\.(claim|owner|term)(-.*)?$`), "owners/$1"},
	{regexp.MustCompile(`^backups/records/[^/]+/topics/`), "backups/topics/"},
	{regexp.MustCompile(`^(backups/(compacted|records)/).*`), "$1"},
	{regexp.MustCompile(`^(backups/.*/).*`), "${1}N"},
	{regexp.MustCompile(`^barnabas-journal-\d+`), "barnabas-journal-N"},
	{regexp.MustCompile(`[0-9a-f]{32}-(delete|stray)`), "N-$1"},
	{regexp.MustCompile(`\d{10}[-_0-9a-f]*|[0-9a-f]{32}`), "N"},
}

// kindOf returns a path without offsets and ids, such as "plain-0/N.log" or "bucket/topics/index/N.json".
func kindOf(name string) string {
	kind, ok := knownKinds.Load(name)
	if !ok {
		kind = withoutVariableNames(name)
		knownKinds.Store(name, kind)
	}
	return kind.(string)
}

// knownKinds caches kindOf, which each case calls for every file.
var knownKinds sync.Map

func withoutVariableNames(name string) string {
	name, local := strings.CutPrefix(name, dataDir+"/")
	for _, v := range variableNames {
		name = v.pattern.ReplaceAllString(name, v.with)
	}
	if local {
		return name
	}
	return "bucket/" + name
}

// walk lists everything below a directory, in order.
func walk(disk *vfs.Mem, dir string) (paths []string) {
	entries, _ := disk.ReadDir(dir) // A missing directory has no files.
	for _, e := range entries {
		if name := path.Join(dir, e.Name); e.Dir {
			paths = append(append(paths, name+"/"), walk(disk, name)...)
		} else {
			paths = append(paths, name)
		}
	}
	return paths
}

// files lists all files and objects.
func (s snapshot) files() (files []file) {
	for i, disk := range s.disks {
		for _, name := range walk(disk, dataDir) {
			files = append(files, file{i, name})
		}
	}
	for key := range s.bucket {
		files = append(files, file{inBucket, key})
	}
	return files
}

// read returns the content of a file, and whether it exists. A directory has no content.
func (s snapshot) read(f file) (content []byte, exists bool) {
	switch {
	case f.node == inBucket:
		content, exists = s.bucket[f.path]
		return content, exists
	case f.isDir():
		_, err := s.disks[f.node].Stat(f.path)
		return nil, err == nil
	}
	content, err := vfs.ReadFile(s.disks[f.node], f.path, math.MaxInt32)
	return content, err == nil
}

// current is like snapshot, but its disks are the nodes' own.
func (c *cluster) current() snapshot {
	return snapshot{[]*vfs.Mem{c.machines.Disk(0), c.machines.Disk(1), c.machines.Disk(2)}, objectsOf(c.bucket)}
}

// noteFilesBeside logs the sizes of the files in the directory of a damaged log, and the log's state.
func (c *cluster) noteFilesBeside(f file) {
	if f.node == inBucket {
		return
	}
	var list []string
	for _, name := range walk(c.machines.Disk(f.node), path.Join(dataDir, f.logDir())) {
		content, _ := vfs.ReadFile(c.machines.Disk(f.node), name, math.MaxInt32) // The node may have deleted it.
		if list = append(list, fmt.Sprint(path.Base(name), ":", len(content))); path.Base(name) == commitlog.StateFile {
			c.note("state: %s", strings.ReplaceAll(string(content), "\n", " "))
		}
	}
	c.note("files: %v", list)
}

// overwrite changes a file in place, so that a node that has it open sees the change.
func (c *cluster) overwrite(f file, content []byte) {
	if f.node == inBucket {
		putObject(c.bucket, f.path, content)
		return
	}
	disk := c.machines.Disk(f.node)
	must(disk.MkdirAll(path.Dir(f.path)))
	w, err := disk.Create(f.path)
	must(err)
	_, err = w.WriteAt(content, 0)
	must(err, w.Sync(), w.Close(), disk.SyncDir(path.Dir(f.path)), disk.SyncDir(dataDir))
}

func (c *cluster) remove(f file) {
	if f.node == inBucket {
		must(c.bucket.Delete(context.Background(), f.path))
		return
	}
	disk, name := c.machines.Disk(f.node), path.Clean(f.path)
	must(disk.RemoveAll(name), disk.SyncDir(path.Dir(name)))
}

func objectsOf(bucket *faultystore.Store) map[string][]byte {
	objects := map[string][]byte{}
	for _, key := range bucket.Keys("") {
		if content, err := bucket.Get(context.Background(), key, 0, math.MaxInt32); err == nil { // A node may have deleted it.
			objects[key] = content
		}
	}
	return objects
}

func putObject(bucket *faultystore.Store, key string, content []byte) {
	must(bucket.Put(context.Background(), key, objstore.Bytes(content)))
}

// must is for operations on in-memory files, which fail only if the test is wrong.
func must(errs ...error) {
	for _, err := range errs {
		if err != nil {
			panic(err)
		}
	}
}
