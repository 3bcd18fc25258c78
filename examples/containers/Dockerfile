# Adds kraftd's launcher to an image that runs Kafka's scripts. docs/CONTAINERS.md says how to use it.
ARG BASE=apache/kafka:4.3.1
ARG KRAFTD_IMAGE=kraftd:0.1.0

FROM ${KRAFTD_IMAGE} AS files

FROM ${BASE}
COPY --from=files /opt/kafka /opt/kraftd
ENV KRAFTD_JAVA_HOME=${JAVA_HOME}
ENV JAVA_HOME=/opt/kraftd/launcher
ENV PATH=${PATH}:/opt/kraftd/libexec
