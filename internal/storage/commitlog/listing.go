package commitlog

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// dirListing is what a directory holds, by kind.
type dirListing struct {
	logs      []model.Offset
	snapshots []model.Offset
	// indexFiles is the set of existing index files.
	indexFiles map[string]bool
	swapped    bool
	stale      []string // Names to remove.
	// private is the set of Barnabas's own files, whose names begin with "barnabas-".
	private map[string]bool
	aside   []asideFile
}

func (l *Log) list() (dirListing, error) {
	infos, err := l.fs.ReadDir(l.dir)
	if err != nil {
		return dirListing{}, err
	}
	ls := dirListing{indexFiles: make(map[string]bool, len(infos)), private: map[string]bool{}}
	for _, info := range infos {
		ls.add(info)
	}
	slices.Sort(ls.logs)
	slices.Sort(ls.snapshots)
	for name := range ls.indexFiles {
		base, _, _ := ParseFileName(name)
		if _, found := slices.BinarySearch(ls.logs, base); !found {
			ls.stale = append(ls.stale, name) // An orphaned index, whose .log file was deleted.
		}
	}
	slices.Sort(ls.stale)
	slices.SortFunc(ls.aside, func(a, b asideFile) int { return a.at.Compare(b.at) })
	return ls, nil
}

func (ls *dirListing) add(info vfs.Info) {
	if strings.HasPrefix(info.Name, "barnabas-") {
		ls.private[info.Name] = true
	}
	base, suffix, ok := ParseFileName(info.Name)
	if !ok || info.Dir {
		return
	}
	switch suffix {
	case logSuffix:
		ls.logs = append(ls.logs, base)
	case snapshotSuffix:
		ls.snapshots = append(ls.snapshots, base)
	case indexSuffix, timeSuffix, txnSuffix:
		ls.indexFiles[info.Name] = true
	default:
		switch filepath.Ext(suffix) {
		case deletedSuffix, ".tmp":
			ls.stale = append(ls.stale, info.Name)
		case cleanedSuffix, swapSuffix:
			ls.swapped = true
		case asideSuffix:
			if at, ok := parseAsideSuffix(suffix); ok {
				ls.aside = append(ls.aside, asideFile{info.Name, at})
			}
		}
	}
}

// indexed reports that a segment has the indexes that it needs.
func (ls *dirListing) indexed(s *segment) bool {
	return s.size == 0 || ls.indexFiles[FileName(s.base, indexSuffix)] && ls.indexFiles[FileName(s.base, timeSuffix)]
}
