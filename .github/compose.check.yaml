# The workflow's override of compose.yaml. The variable IGGY_TAG chooses Apache's image.
services:
  gateway:
    environment:
      # compose.yaml sets "persisted", which would hide a fault of the default.
      IGGY_KAFKA_TOPIC_DURABILITY: null

  iggy:
    image: docker.io/apache/iggy:${IGGY_TAG:?set it to a tag of apache/iggy}
    environment:
      # Iggy's guide for tests sets this, because 0.9.0 can otherwise fail on a host with one NUMA node.
      IGGY_SHARDING_CPU_ALLOCATION: all
