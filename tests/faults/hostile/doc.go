// Package hostile sends bad input to a broker while well-behaved clients use it: broken frames, invalid batches,
// compression bombs, illegal names and stalled connections. The good clients must see no error and no wait above ten
// seconds, and memory, CPU time and leaked resources must stay bounded.
package hostile
