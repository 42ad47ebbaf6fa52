# The mesh of compose-dafka.yaml. It has no keys, because only that file's containers can reach it.
beacon
    sub_address = tcp://tower1:5556,tcp://tower2:5556
    pub_address = tcp://tower1:5557,tcp://tower2:5557
producer
    min_acks = 2
store
    retention_ms = 7d
