package wire

import "encoding/binary"

// AppendProduce is AppendRequest without copying the records. cuts holds the position in the frame of each
// partition's records, in order, so that the caller can write them straight to the socket. The version must have
// every field that is set; see [Omits].
func AppendProduce(dst []byte, h RequestHeader, req *ProduceRequest) (frame []byte, cuts []int, err error) {
	h.Key = ProduceKey
	start := len(dst)
	// Encoding the request without topics validates it and writes the fields before the topic count.
	head := *req
	head.TopicData = nil
	if dst, err = AppendRequest(dst, h, &head); err != nil {
		return dst, nil, err
	}
	flexible := h.Version >= 9
	if flexible {
		dst = dst[:len(dst)-2] // Remove the topic count and the empty tag section.
	} else {
		dst = dst[:len(dst)-4]
	}
	dst = appendLen(dst, len(req.TopicData), flexible)
	records := 0
	for i := range req.TopicData {
		t := &req.TopicData[i]
		if h.Version >= 13 {
			dst = AppendUUID(dst, t.TopicID)
		} else {
			if len(t.Name) > maxTextBytes {
				return dst, nil, errLong("ProduceRequestTopicProduceData", "Name", h.Version)
			}
			dst = appendText(dst, t.Name, flexible)
		}
		dst = appendLen(dst, len(t.PartitionData), flexible)
		for j := range t.PartitionData {
			p := &t.PartitionData[j]
			dst = appendLen(AppendInt32(dst, p.Index), sliceLen(p.Records), flexible)
			cuts = append(cuts, len(dst)-start)
			records += len(p.Records)
			if flexible {
				dst = AppendNoTags(dst)
			}
		}
		if flexible {
			dst = AppendNoTags(dst)
		}
	}
	if flexible {
		dst = AppendNoTags(dst)
	}
	binary.BigEndian.PutUint32(dst[start:], uint32(len(dst)-start-FrameSizeBytes+records))
	return dst, cuts, nil
}
