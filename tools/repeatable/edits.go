package main

import _ "embed"

const writtenFor = "Go 1.26"

// The overlay adds these two files, which declare what the edits call.
var (
	//go:embed runtime.go.txt
	seededRuntime string
	//go:embed maps.go.txt
	seededMaps string
)

// An edit replaces a text that must occur count times in a file under GOROOT/src.
type edit struct {
	file, old, new string
	count          int
}

// after adds code on the same line, so that stack traces keep their line numbers.
func after(file, anchor, code string) edit { return edit{file, anchor, anchor + code, 1} }

func hashing(file string, count int) edit {
	return edit{"internal/runtime/maps/" + file, "typ.Hasher(", "HashKey(typ, ", count}
}

func edits() []edit {
	return []edit{
		// Tests recognize the overlay by the version.
		after("runtime/extern.go", "return buildVersion", ` + " repeatable"`),
		after("runtime/proc.go", "\tgoenvs()", "; readSeed()"),
		after("runtime/synctest.go", "bubble.now = synctestBaseTime", "; restartSeed()"),

		// The seed decides math/rand, the order of maps, the choice of a select and the order of simultaneous timers.
		after("runtime/rand.go", "func rand() uint64 {", " if seeded.on { return seededRand() }"),
		{"runtime/select.go", "cheaprandn(", "randn(", 1},
		{"runtime/time.go", "cheaprand()", "rand32()", 1},
		// Threads start at any time, so they must not use up seeded numbers.
		{"runtime/rand.go", "mp.cheaprand = rand()", "mp.cheaprand = bootstrapRand()", 1},
		// The keys of the hash functions are chosen before the environment can be read.
		{"runtime/alg.go", "bootstrapRand()", "scramble(uint64(i) + 1)", 2},

		// The real clock neither preempts a goroutine nor decides which one gets a mutex.
		after("runtime/proc.go", "func retake(now int64) uint32 {", " if seeded.on { return 0 }"),
		after("runtime/sema.go", "func internal_sync_nanotime() int64 {", " if seeded.on { return 1 }"),

		// Without garbage collection every allocation touches new memory, so small pages would cost many page faults.
		after("runtime/mheap.go", `nBase-v, &gcController.heapReleased, "heap")`, "; if seeded.on { sysHugePage(unsafe.Pointer(v), nBase-v) }"),

		// Addresses differ between runs. A select starts its timers in the order of their channels' addresses.
		after("runtime/chan.go", "\tlock mutex", "; serial uintptr"),
		after("runtime/chan.go", "c.dataqsiz = uint(size)", "; c.serial = nextSerial()"),
		after("runtime/select.go", "sortkey() uintptr {", " if seeded.on { return c.serial }"),
		// Addresses also decide the order of a map with pointers as keys, such as the children of a context.
		hashing("map.go", 5),
		hashing("table.go", 4),
		hashing("runtime.go", 3),
		hashing("runtime_fast32.go", 4),
		hashing("runtime_fast64.go", 4),
		after("internal/sync/hashtriemap.go", `"internal/goarch"`, `; "internal/runtime/maps"`),
		{"internal/sync/hashtriemap.go", "mapType.Hasher", "func(key unsafe.Pointer, seed uintptr) uintptr { return maps.HashKey(mapType, key, seed) }", 1},
	}
}
