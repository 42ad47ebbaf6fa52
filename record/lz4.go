package record

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/pierrec/lz4/v4"
)

const (
	lz4Magic = 0x184D2204

	// The flags of a frame.
	lz4ContentChecksum = 1 << 2
	lz4ContentSize     = 1 << 3
	lz4BlockChecksum   = 1 << 4
	lz4Independent     = 1 << 5
	lz4Version1        = 1 << 6

	// lz4Stored marks the size of a block that is not compressed.
	lz4Stored = 1 << 31
	// lz4UsualExpansion is a compression ratio that few blocks exceed. A block does not declare its decompressed size.
	lz4UsualExpansion = 16
)

// lz4Stream reads what Kafka reads: the first frame, which must have independent blocks and no dictionary.
//
// It leaves only the blocks to the library. The library's frame reader copies each block, and takes two buffers of the
// declared block size. For franz-go's frames that is 8 MiB, however small the batch.
type lz4Stream struct {
	src                []byte // The input after the current block.
	flags              byte
	maxBlock           int
	declaredSize, size uint64
	content            xxh32Digest
	rest               []byte // The unread part of the current block.
	spare              []byte // Holds a block that may not fit the caller's buffer.
	err                error  // It is io.EOF after the frame.
}

func openLZ4(src []byte) (stream, error) {
	s, _ := streams.lz4.Get().(*lz4Stream)
	if s == nil {
		s = new(lz4Stream)
	}
	s.err = s.readHeader(src)
	return s, nil
}

func (s *lz4Stream) readHeader(src []byte) error {
	if len(src) < 7 || binary.LittleEndian.Uint32(src) != lz4Magic {
		return errors.New("no frame")
	}
	flags, sizeCode, end := src[4], src[5], 6
	if flags&^(lz4ContentChecksum|lz4ContentSize|lz4BlockChecksum) != lz4Version1|lz4Independent {
		return fmt.Errorf("flags %#x", flags)
	}
	if sizeCode&^0x30 != 0x40 { // 0x40 to 0x70 stand for 64 KiB to 4 MiB.
		return fmt.Errorf("block size code %#x", sizeCode)
	}
	if flags&lz4ContentSize != 0 {
		if end += 8; len(src) <= end {
			return io.ErrUnexpectedEOF
		}
		s.declaredSize = binary.LittleEndian.Uint64(src[6:])
	}
	if src[end] != byte(xxh32(src[4:end])>>8) {
		return errors.New("invalid header checksum")
	}
	s.src, s.flags, s.maxBlock, s.content = src[end+1:], flags, 1<<(8+2*(sizeCode>>4)), newXXH32()
	return nil
}

func (s *lz4Stream) Read(p []byte) (n int, err error) {
	for n == 0 && len(s.rest) == 0 && s.err == nil {
		n, s.err = s.readBlock(p)
	}
	switch {
	case s.err == io.EOF:
		return 0, io.EOF
	case s.err != nil:
		return 0, fmt.Errorf("%w: lz4: %w", ErrCompressed, s.err)
	case n == 0:
		n = copy(p, s.rest)
		s.rest = s.rest[n:]
	}
	return n, nil
}

// readBlock puts the next block's content either into p, and returns its size, or into rest.
func (s *lz4Stream) readBlock(p []byte) (n int, err error) {
	word, ok := s.cutWord()
	size := int(word &^ lz4Stored)
	switch {
	case !ok || size > len(s.src):
		return 0, io.ErrUnexpectedEOF
	case word == 0:
		return 0, s.readTrailer()
	case size == 0 || size > s.maxBlock: // Clients disagree on whether an empty stored block ends the frame.
		return 0, fmt.Errorf("a block of %d bytes", size)
	}
	block := s.src[:size]
	s.src = s.src[size:]
	if s.flags&lz4BlockChecksum != 0 && !s.cutChecksum(xxh32(block)) {
		return 0, errors.New("invalid block checksum")
	}
	if word&lz4Stored != 0 {
		s.rest = block
	} else if n, err = s.decompress(block, p); err != nil {
		return 0, err
	}
	s.size += uint64(n + len(s.rest))
	if s.flags&lz4ContentChecksum != 0 {
		s.content.write(p[:n])
		s.content.write(s.rest)
	}
	return n, nil
}

// decompress tries p if the block probably fits. The library has one error for a short buffer and for a corrupt block.
func (s *lz4Stream) decompress(block, p []byte) (int, error) {
	if len(p) >= min(s.maxBlock, lz4UsualExpansion*len(block)) {
		if n, err := lz4.UncompressBlock(block, p[:min(len(p), s.maxBlock)]); err == nil {
			return n, nil
		}
	}
	if len(s.spare) < s.maxBlock {
		s.spare = make([]byte, s.maxBlock)
	}
	n, err := lz4.UncompressBlock(block, s.spare[:s.maxBlock])
	s.rest = s.spare[:n]
	return 0, err
}

// readTrailer returns io.EOF if the content is what the frame declares.
func (s *lz4Stream) readTrailer() error {
	switch {
	case s.flags&lz4ContentChecksum != 0 && !s.cutChecksum(s.content.sum()):
		return errors.New("invalid content checksum")
	case s.flags&lz4ContentSize != 0 && s.size != s.declaredSize:
		return fmt.Errorf("a frame declares %d bytes, but holds %d", s.declaredSize, s.size)
	}
	return io.EOF
}

func (s *lz4Stream) cutWord() (word uint32, ok bool) {
	if len(s.src) < 4 {
		return 0, false
	}
	word, s.src = binary.LittleEndian.Uint32(s.src), s.src[4:]
	return word, true
}

func (s *lz4Stream) cutChecksum(want uint32) (matches bool) {
	got, ok := s.cutWord()
	return ok && got == want
}

func (s *lz4Stream) release(bool) {
	*s = lz4Stream{spare: s.spare}
	streams.lz4.Put(s)
}
