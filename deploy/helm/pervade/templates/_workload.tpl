{{/* These templates take `root`, the chart's context, and a component's `name` and `values`. */}}

{{- define "pervade.labels" -}}
app.kubernetes.io/name: pervade
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
app.kubernetes.io/component: {{ .name }}
{{- end }}

{{/* The Service for peers or devices. It also takes a `suffix` and `ports`. */}}
{{- define "pervade.externalService" }}
{{- $values := mergeOverwrite (deepCopy .root.Values.defaults) .values }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .root.Release.Name }}-{{ .name }}-{{ .suffix }}
  labels: {{- include "pervade.labels" . | nindent 4 }}
  annotations: {{ toJson $values.serviceAnnotations }}
spec:
  type: {{ $values.serviceType }}
  # A node needs its peers to become ready, and a gateway accepts messages while its nodes are down.
  publishNotReadyAddresses: true
  selector: {{- include "pervade.labels" . | nindent 4 }}
  ports: {{ toJson .ports }}
{{- end }}

{{/* One pod with its volume and Service. It also takes a `command`, `isNode`, and `secretEnv`, which maps variables to keys of the Secret. */}}
{{- define "pervade.workload" }}
{{- $values := mergeOverwrite (deepCopy .root.Values.defaults) .values }}
{{- $name := printf "%s-%s" .root.Release.Name .name }}
{{- $secret := required (printf "%s has no `secret`; set it to the name of an existing Secret" .name) $values.secret }}
{{- if not $values.existingClaim }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  labels: {{- include "pervade.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: [{{ $values.accessMode }}]
  {{- with $values.storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests: {storage: {{ $values.size }}}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "pervade.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # There is no other pod to route to, and an operator needs JSON-RPC most when the node is not ready.
  publishNotReadyAddresses: true
  selector: {{- include "pervade.labels" . | nindent 4 }}
  ports:
    {{- range $port, $number := $values.ports }}
    - {name: {{ $port }}, port: {{ $number }}}
    {{- end }}
---
# Unlike a Deployment, a StatefulSet never replaces a pod that may still be running.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "pervade.labels" . | nindent 4 }}
spec:
  replicas: 1
  serviceName: {{ $name }}
  # The default policy would not replace a pod that is not ready, such as a node that needs an upgrade.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "pervade.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "pervade.labels" . | nindent 8 }}
      annotations: {{ toJson $values.podAnnotations }}
    spec:
      automountServiceAccountToken: false
      # A Service named pervade would otherwise set PERVADE_PORT.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      imagePullSecrets: {{ toJson .root.Values.imagePullSecrets }}
      nodeSelector: {{ toJson $values.nodeSelector }}
      tolerations: {{ toJson $values.tolerations }}
      {{- $separated := list "validator" "second" "gateway" }}
      {{- if and .root.Values.separateMachines (has .name $separated) }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
                matchExpressions:
                  - {key: app.kubernetes.io/component, operator: In, values: {{ toJson $separated }}}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: pervade
          image: {{ required "set `image` to the image that you built from deploy/Dockerfile" .root.Values.image | quote }}
          workingDir: /etc/pervade
          command: {{ toJson .command }}
          args: {{ toJson (toStrings $values.args) }}
          env:
            {{- with $values.ports }}
            - {name: PERVADE_METRICS, value: "0.0.0.0:{{ .metrics }}"}
            {{- end }}
            {{- if and .root.Values.tls.secret (eq .name "gateway") }}
            - {name: PERVADE_GATEWAY_CA, value: /etc/pervade-tls/ca.crt}
            {{- else if and .root.Values.tls.secret (not .isNode) }}
            - {name: SSL_CERT_FILE, value: /etc/pervade-tls/ca.crt}
            # That file would otherwise replace the system's authorities.
            - {name: SSL_CERT_DIR, value: /etc/ssl/certs}
            {{- end }}
            {{- range $variable, $key := .secretEnv }}
            - name: {{ $variable }}
              valueFrom:
                secretKeyRef: {name: {{ quote $secret }}, key: {{ $key }}}
            {{- end }}
            {{- range $values.env }}
            - {{ toJson . }}
            {{- end }}
          {{- with $values.ports }}
          ports:
            {{- range $port, $number := . }}
            - {name: {{ $port }}, containerPort: {{ $number }}}
            {{- end }}
          startupProbe:
            httpGet: {path: /health, port: {{ .metrics }}}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: {{ mul $values.startupMinutes 12 }}
          livenessProbe:
            httpGet: {path: /health, port: {{ .metrics }}}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /ready, port: {{ .metrics }}}
            timeoutSeconds: 5
          {{- end }}
          resources: {{ toJson $values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: settings, mountPath: /etc/pervade, readOnly: true}
            {{- if .root.Values.tls.secret }}
            - {name: tls, mountPath: /etc/pervade-tls, readOnly: true}
            {{- end }}
            - {name: data, mountPath: /var/lib/pervade}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: settings
          secret: {secretName: {{ quote $secret }}, defaultMode: 0440}
        {{- if .root.Values.tls.secret }}
        - name: tls
          secret:
            secretName: {{ quote .root.Values.tls.secret }}
            defaultMode: 0440
            {{- if not .isNode }}
            items: [{key: ca.crt, path: ca.crt}]
            {{- end }}
        {{- end }}
        # A claim template would give a second replica its own sign state. With one claim, that replica cannot start.
        - name: data
          persistentVolumeClaim: {claimName: {{ $values.existingClaim | default $name | quote }}}
        - name: tmp
          emptyDir: {}
{{- end }}
