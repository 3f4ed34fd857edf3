using System.Security.Claims;
using Microsoft.AspNetCore.Identity;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;

namespace RaftKv.Identity;

/// <summary>The roles. A setter changes only the object, which <see cref="RoleManager{TRole}"/> then updates.</summary>
internal sealed class RoleStore<TRole>(Tenant tenant, IdentityErrorDescriber errors) : IdentityRecords<TRole>(tenant, errors), IRoleClaimStore<TRole>
    where TRole : RaftKvRole
{
    public static void Declare(RecordSetBuilder<TRole> set) => set
        .Index(IndexNames.Name, new IndexOptions { Unique = true }, role => role.NormalizedName)
        .Index(IndexNames.Membership, new IndexOptions { Unique = true }, role => role.MembershipKey);

    /// <summary>Returns the names of the roles that still exist.</summary>
    public async Task<IList<string>> GetNamesAsync(IEnumerable<string> memberships, CancellationToken cancellationToken)
    {
        var names = new List<string>();
        // A range has up to 1,000 values.
        foreach (var keys in memberships.Chunk(1000))
        {
            await foreach (var role in Records.ScanAsync(IndexNames.Membership, IndexRange.AnyOf(keys), cancellationToken: cancellationToken))
                names.Add(role.Value.Name!);
        }

        return [.. names.Order(StringComparer.Ordinal)];
    }

    public Task<string> GetRoleIdAsync(TRole role, CancellationToken _) => Task.FromResult(role.Id);

    public Task<string?> GetRoleNameAsync(TRole role, CancellationToken _) => Task.FromResult(role.Name);

    public Task SetRoleNameAsync(TRole role, string? roleName, CancellationToken _) => Task.FromResult(role.Name = roleName);

    public Task<string?> GetNormalizedRoleNameAsync(TRole role, CancellationToken _) => Task.FromResult(role.NormalizedName);

    public Task SetNormalizedRoleNameAsync(TRole role, string? name, CancellationToken _) => Task.FromResult(role.NormalizedName = name);

    public Task<IList<Claim>> GetClaimsAsync(TRole role, CancellationToken _) =>
        Task.FromResult<IList<Claim>>([.. role.Claims.Select(claim => claim.ToClaim())]);

    public Task AddClaimAsync(TRole role, Claim claim, CancellationToken _) => Task.FromResult(role.Claims = [.. role.Claims, RaftKvClaim.Of(claim)]);

    public Task RemoveClaimAsync(TRole role, Claim claim, CancellationToken _) =>
        Task.FromResult(role.Claims = [.. role.Claims.Where(own => !own.Matches(claim))]);

    protected override string IdOf(TRole item) => item.Id;

    protected override string? GetStamp(TRole item) => item.ConcurrencyStamp;

    protected override void SetStamp(TRole item, string? stamp) => item.ConcurrencyStamp = stamp;

    protected override IdentityError? DescribeDuplicate(TRole item, string index) =>
        index == IndexNames.Name ? Errors.DuplicateRoleName(item.Name!) : null;

    protected override (string Name, string? Text)[] TextsOf(TRole item) => [("RoleName", item.Name)];

    protected override void Complete(TRole item, TRole? stored) => item.MembershipKey = stored?.MembershipKey ?? Guid.NewGuid().ToString("N");
}
