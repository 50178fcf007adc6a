# Tells Argo CD how to read the health of Sedna's kinds. This file is a patch for Argo CD's ConfigMap, not a manifest.
# Apply it with: kubectl patch configmap argocd-cm --namespace argocd --patch-file deploy/argocd/argocd-cm.yaml
# If Git or Helm manages that ConfigMap, add these keys there instead.
data:
  resource.customizations.health.sedna.io_Dataset: &rule |
    local failed = {ReconcileFailed = true, FinalizeFailed = true, DecodeFailed = true, ChildFailed = true}
    local status, ready, stalled = obj.status or {}, nil, nil
    for _, condition in ipairs(status.conditions or {}) do
      if condition.type == "Ready" and ready == nil then ready = condition end
      if condition.type == "Stalled" and condition.status == "True" then stalled = condition end
    end
    if ready ~= nil and ready.reason == "Paused" then
      return {status = "Suspended", message = ready.message}
    end
    if status.observedGeneration ~= nil and status.observedGeneration ~= obj.metadata.generation then
      return {status = "Progressing", message = "the operator has not seen the latest spec yet"}
    end
    if stalled ~= nil then
      return {status = "Degraded", message = stalled.message}
    end
    if ready == nil or ready.status == "True" then
      return {status = "Healthy"}
    end
    return {status = failed[ready.reason or ""] and "Degraded" or "Progressing", message = ready.message}
  resource.customizations.health.sedna.io_Model: *rule
  resource.customizations.health.sedna.io_JointInferenceService: *rule
  resource.customizations.health.sedna.io_FederatedLearningJob: *rule
  resource.customizations.health.sedna.io_IncrementalLearningJob: *rule
  resource.customizations.health.sedna.io_LifelongLearningJob: *rule
  resource.customizations.health.sedna.io_ObjectSearchService: *rule
  resource.customizations.health.sedna.io_ObjectTrackingService: *rule
  resource.customizations.health.sedna.io_FeatureExtractionService: *rule
  resource.customizations.health.sedna.io_ReidJob: *rule
  resource.customizations.health.sedna.io_VideoAnalyticsJob: *rule
