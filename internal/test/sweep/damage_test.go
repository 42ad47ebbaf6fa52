package sweep

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/fnv"
	"math"
	"math/rand/v2"
	"path"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/record"
)

const (
	sectorSize = 512
	// unprotectedBytes is the start of a batch, up to and including its checksum.
	unprotectedBytes = 21
)

// chooseFile picks a kind of file, and then a file of that kind on a leader or a follower. Files that only older
// snapshots have are candidates, too, because they can be put back.
func chooseFile(rng *rand.Rand, isWanted func(kind string) bool, leaders map[string]int, now snapshot, older []snapshot) (f file, ok bool) {
	salt, onLeader, newest, pick := rng.Uint64(), rng.IntN(2) == 0, rng.IntN(2) == 0, rng.Float64()
	candidates := now.files()
	if rng.IntN(10) == 0 {
		for _, s := range older {
			candidates = append(candidates, s.files()...)
		}
	}
	var files []file
	best := math.Inf(1)
	for kind, some := range groupByKind(candidates) {
		if rank := rankOf(kind, salt); rank < best && isWanted(kind) {
			best, files = rank, some
		}
	}
	if len(files) == 0 {
		return f, false
	}
	inRole := slices.DeleteFunc(slices.Clone(files), func(f file) bool { return (leaders[f.logDir()] == f.node) != onLeader })
	if len(inRole) > 0 {
		files = inRole
	}
	slices.SortFunc(files, func(a, b file) int { return cmp.Or(cmp.Compare(a.node, b.node), cmp.Compare(a.path, b.path)) })
	i := int(pick * float64(len(files)))
	for newest && i+1 < len(files) && files[i+1].node == files[i].node {
		i++
	}
	return files[i], true
}

func groupByKind(files []file) map[string][]file {
	byKind := map[string][]file{}
	for _, f := range files {
		kind := kindOf(f.path)
		byKind[kind] = append(byKind[kind], f)
	}
	return byKind
}

// rankOf orders the kinds by rendezvous hashing, so that a seed keeps its kind when other kinds come and go. Segments and
// the files of a whole node are chosen more often than the other files, which each log has.
func rankOf(kind string, salt uint64) float64 {
	h := fnv.New64a()
	h.Write([]byte(kind))
	rank := rand.New(rand.NewPCG(salt, h.Sum64())).ExpFloat64()
	if strings.HasSuffix(kind, ".log") || !strings.Contains(kind, "/") {
		return rank / 4
	}
	return rank
}

// damage changes a file in one of the ways that are possible for it, and says how. If unreadable is set, that is a read
// error wherever there can be one.
func (c *cluster) damage(rng *rand.Rand, f file, older []snapshot, unreadable bool) string {
	content, exists := c.current().read(f)
	used := max(len(bytes.TrimRight(content, "\x00")), min(len(content), sectorSize)) // Some files are preallocated.
	if f.node != inBucket && used > 0 && unreadable {
		at := rng.IntN(used)
		must(c.machines.Disk(f.node).SetUnreadable(f.path, int64(at)))
		return fmt.Sprintf("page at byte %d of %d unreadable", at, len(content))
	}
	for {
		switch way := rng.IntN(8); {
		case way < 3 && f.isDir():
			i := rng.IntN(len(older) + 1)
			if source, ok := c.swapWithReplica(rng, f, append(slices.Clip(older), c.current())[i]); ok {
				return fmt.Sprintf("swapped for %v from snapshot %d of %d", source, i+1, len(older)+1)
			}
		case way < 3 && used > 0:
			at, bit := rng.IntN(used), rng.IntN(8)
			if starts := batchPositions(content); len(starts) > 0 && rng.IntN(2) == 0 {
				at = starts[rng.IntN(len(starts))] + rng.IntN(unprotectedBytes)
			}
			content[at] ^= 1 << bit
			c.overwrite(f, content)
			return fmt.Sprintf("bit %d of byte %d of %d flipped", bit, at, len(content))
		case way == 3 && used > 0:
			at := rng.IntN(used) / sectorSize * sectorSize
			clear(content[at:min(at+sectorSize, len(content))])
			c.overwrite(f, content)
			return fmt.Sprintf("sector at byte %d of %d zeroed", at, len(content))
		case way == 4 && used > 0:
			size := rng.IntN(used)
			if starts := append(batchPositions(content), 0); rng.IntN(3) == 0 {
				size = starts[rng.IntN(len(starts))]
			}
			c.overwrite(f, content[:size])
			return fmt.Sprintf("truncated from %d to %d bytes", len(content), size)
		case way == 5 && exists:
			c.remove(f)
			return "deleted"
		case way > 5:
			if i := rng.IntN(len(older)); c.putBack(f, older[i], content, exists) {
				return fmt.Sprintf("put back from snapshot %d of %d", i+1, len(older))
			}
		}
	}
}

// copyWithout turns a node's directory into a copy that lacks a file. If the file belongs to a partition, the copy may
// also lack the other files of its segment, or any one other file of the partition.
func (c *cluster) copyWithout(rng *rand.Rand, f file) string {
	c.machines.Disk(f.node).MarkAsCopy()
	c.remove(f)
	if f.isDir() || f.logDir() == datadir.MetadataLog {
		return "deleted"
	}
	others := walk(c.machines.Disk(f.node), path.Dir(f.path))
	switch way := rng.IntN(3); {
	case way == 0:
		segment := strings.TrimSuffix(f.path, path.Ext(f.path)) + "."
		others = slices.DeleteFunc(others, func(name string) bool { return !strings.HasPrefix(name, segment) })
	case way == 1 && len(others) > 0:
		others = []string{others[rng.IntN(len(others))]}
	default:
		others = nil
	}
	for _, name := range others {
		c.remove(file{f.node, name})
	}
	return fmt.Sprint("deleted with ", others)
}

// putBack replaces a file or directory with its version in a snapshot, if that has a different one.
func (c *cluster) putBack(f file, from snapshot, content []byte, exists bool) bool {
	old, existed := from.read(f)
	if !existed || !f.isDir() && exists && bytes.Equal(old, content) {
		return false
	}
	if !f.isDir() {
		c.overwrite(f, old)
		return true
	}
	c.replaceDir(f, from, f)
	return true
}

// batchPositions returns where the batches of a segment start. It returns none for other files.
func batchPositions(content []byte) (positions []int) {
	for rest := content; len(rest) > 0; {
		b, tail, err := record.Next(rest)
		if err != nil || b.CRC() != b.ComputeCRC() {
			break
		}
		positions, rest = append(positions, len(content)-len(rest)), tail
	}
	return positions
}
